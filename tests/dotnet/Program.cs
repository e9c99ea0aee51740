// SPDX-License-Identifier: Apache-2.0
// The witness: what the real .NET libraries say of a tier. Every command prints JSON lines; exit 0 when it did what it says.
using Witness;

var words = args.ToList();
string Take(string name, string fallback = "") { var i = words.IndexOf("--" + name); if (i < 0) return fallback; var v = words[i + 1]; words.RemoveRange(i, 2); return v; }
if (words.Count == 0 || words.Contains("--help")) { Console.WriteLine(Help.Text); return 0; }
var (area, verb) = (words[0], words.Count > 1 ? words[1] : "");
var options = new Options(
    Connection: Take("connection", Environment.GetEnvironmentVariable("WITNESS_CONNECTION") ?? ""),
    Shape: Take("shape", "guid"), Schema: Take("schema", "events"), Mapping: Take("mapping", "default"),
    Streams: int.Parse(Take("streams", "20")), Seed: int.Parse(Take("seed", "1")), Seconds: double.Parse(Take("seconds", "30")),
    Clients: int.Parse(Take("clients", "4")), Out: Take("out", ""), Mode: Take("mode", "hotcold"),
    Endpoints: Take("endpoints", ""), User: Take("user", ""), Password: Take("password", Environment.GetEnvironmentVariable("WITNESS_PASSWORD") ?? ""),
    Ca: Take("ca", ""), Cert: Take("cert", ""), Key: Take("key", ""), Direct: Take("daemon-connection", ""), Ids: Take("ids", "plain"), Lock: Take("lock"), To: Take("to"), Acknowledged: Take("acknowledged"), ConfigFile: Take("config"), Nodes: Take("nodes"), System: Take("system"), Service: Take("service"));
AkkaWitness.Queries = system => Akka.Persistence.Query.PersistenceQuery.Get(system).ReadJournalFor<Akka.Persistence.Sql.Query.SqlReadJournal>(Akka.Persistence.Sql.Query.SqlReadJournal.Identifier);
return (area, verb) switch
{
    ("marten", "seed") => await MartenWitness.Seed(options),
    ("marten", "read") => await MartenWitness.Read(options),
    ("marten", "append") => await MartenWitness.Append(options),
    ("marten", "daemon") => await MartenWitness.Daemon(options),
    ("marten", "load") => await MartenWitness.Load(options),
    ("marten", "verify") => await MartenWitness.Verify(options),
    ("marten", "bulk") => await MartenWitness.Bulk(options),
    ("marten", "copy") => await MartenWitness.Copy(options),
    ("akka", "seed") => await AkkaWitness.Seed(options),
    ("akka", "read") => await AkkaWitness.Read(options),
    ("akka", "cluster") => await AkkaCluster.Run(options),
    ("akka", "load") => await AkkaWitness.Load(options),
    ("npgsql", "options") => await NpgsqlWitness.StartupOptions(options),
    ("valkey", "cache") => await ValkeyWitness.Cache(options),
    ("valkey", "load") => await ValkeyWitness.Load(options),
    _ => Help.Unknown(area, verb),
};

namespace Witness
{
    public static class Help
    {
        public const string Text = """
            witness marten VERB --connection CS [--shape guid|string|conjoined|archived|metadata|compacted|tagged|binary|tenants|source] [--schema events] [--streams N] [--seed N] [--out FILE]
                   seed    writes a store that depends on --seed alone (ids of events and times apart) and its truth
                   read    the truth as Marten tells it now: events in order, tags, live aggregates, projected documents
                   append  one more event on every stream that is not archived; versions must follow
                   daemon  an application with an async daemon: [--mode hotcold|solo] [--lock session|transaction] [--seconds S] [--daemon-connection CS]; a line a second: agents that run here, progress
                   load    appends new streams: [--clients N] [--seconds S]; ids of acknowledged ones to --out
                   verify  --acknowledged FILE: every one is there and projected once
                   bulk    a large store through Marten's bulk append: --streams N of up to 20 events
                   copy    --to CS: reads in sequence order, writes through Marten's streaming import
            witness akka   seed|read|load --connection CS [--mapping default|postgresql] [--ids plain|prefixes] [--streams 30] [--seed N] [--clients N] [--seconds S] [--out FILE]
            witness akka   cluster --connection CS [--nodes 127.0.0.11,127.0.0.12,127.0.0.13] [--config HOCON-FILE] [--system NAME] [--service NAME] [--mode cut|whole]
                   an Akka.NET cluster found by Akka.Discovery, sharded accounts with events in PostgreSQL, one node cut off at a third of the time
            witness npgsql options --connection CS: which connection options the other side takes, and what is in force at four uses
            witness valkey load|cache --endpoints H:P,H:P --user U --password P --ca FILE --cert FILE --key FILE [--seconds S] [--clients N]
                   load: writes and reads back, nothing acknowledged may be lost; cache: what applications do with a cache, one line each
            Connection strings and passwords may come from WITNESS_CONNECTION and WITNESS_PASSWORD. Results are JSON; exit 0: done as said, 1: something is missing or lost, 2: not understood.
            """;
        public static int Unknown(string area, string verb) { Console.Error.WriteLine($"unknown: {area} {verb}\n{Text}"); return 2; }
    }
}
