// SPDX-License-Identifier: Apache-2.0
using System.Collections.Concurrent;
using System.Diagnostics;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Akka.Streams;
using Akka.Streams.Dsl;

namespace Witness;

public record Deposited(decimal Amount, string Note, DateTime At);
public record Withdrawn(decimal Amount, string Note);
public record AccountState(decimal Balance, int Entries, List<string> Notes);

/// <summary>An account whose events are persisted, tagged, snapshotted and partly deleted.</summary>
public class Account : ReceivePersistentActor
{
    public record Do(object Event, bool Snapshot = false, long DeleteTo = 0);
    public record Tell;
    AccountState state = new(0, 0, []);
    public override string PersistenceId { get; }

    public Account(string id)
    {
        PersistenceId = id;
        Recover<SnapshotOffer>(o => state = (AccountState)o.Snapshot);
        Recover<Deposited>(Apply); Recover<Withdrawn>(Apply);
        Command<Do>(d =>
        {
            var sender = Sender;
            PersistEvent(d.Event, payload =>
            {
                Apply(payload);
                if (d.Snapshot) SaveSnapshot(state);
                if (d.DeleteTo > 0) DeleteMessages(d.DeleteTo);
                sender.Tell(LastSequenceNr);
            });
        });
        Command<Tell>(_ => Sender.Tell(new Answer(PersistenceId, LastSequenceNr, state.Balance, state.Entries, state.Notes)));
        Command<SaveSnapshotSuccess>(_ => { }); Command<DeleteMessagesSuccess>(_ => { }); Command<SaveSnapshotFailure>(f => Console.Error.WriteLine(f)); Command<DeleteMessagesFailure>(f => Console.Error.WriteLine(f));
    }

    /// <summary>Tagged, except where the id holds a slash: the Azure plugin writes such an event, then fails on its tag row, and the actor stops.</summary>
    void PersistEvent(object e, Action<object> then)
    {
        if (PersistenceId.Contains('/')) Persist(e, then);
        else Persist(new Tagged(e, ["account", "kind-" + e.GetType().Name]), t => then(t.Payload));
    }

    void Apply(object e) => state = e switch
    {
        Deposited d => state with { Balance = state.Balance + d.Amount, Entries = state.Entries + 1, Notes = [.. state.Notes.TakeLast(4), d.Note] },
        Withdrawn w => state with { Balance = state.Balance - w.Amount, Entries = state.Entries + 1, Notes = [.. state.Notes.TakeLast(4), w.Note] },
        _ => state,
    };
}

public record Answer(string Id, long LastSequenceNr, decimal Balance, int Entries, List<string> Notes);

public static class AkkaWitness
{
    /// <summary>The read side of the journal in use.</summary>
    public static Func<ActorSystem, IReadJournal> Queries { get; set; } = _ => throw new InvalidOperationException("no read journal");

    /// <summary>Persistence ids that tools get wrong: slashes, dollars, blanks, long ones; in the set "prefixes", ids that begin others.</summary>
    public static string[] Ids(Options o) => o.Ids == "prefixes"
        ? ["account-1", "account-2", "account-12", "account-20", "b", "bc"]
        : [.. Enumerable.Range(0, o.Streams).Select(i => $"account-{i:d4}"), "q/b", "r/$b", "s$b", "räum", "with space", "x" + new string('y', 200), "/user/shard/7/order%2F1"];

    public static Config Configuration(Options o)
    {
        if (o.Mapping == "azure") return Azure(o);
        if (o.Mapping is not ("default" or "postgresql")) throw new ArgumentException($"mapping {o.Mapping}: default, postgresql");
        var legacy = o.Mapping == "postgresql";
        var text = o.Connection.Replace("\"", "\\\"");
        var journal = legacy ? """
            table-mapping = postgresql
            tag-write-mode = Csv
            delete-compatibility-mode = true
            postgresql {
              schema-name = akka_journal
              journal { table-name = event_journal }
              metadata { table-name = journal_metadata }
            }
            """ : "";
        var snapshots = legacy ? """
            table-mapping = postgresql
            postgresql {
              schema-name = akka_snapshots
              snapshot { table-name = snapshot_store }
            }
            """ : "";
        return ConfigurationFactory.ParseString($$"""
            akka {
              loglevel = WARNING
              stdout-loglevel = WARNING
              log-dead-letters = off
              persistence {
                journal {
                  plugin = "akka.persistence.journal.sql"
                  sql {
                    class = "Akka.Persistence.Sql.Journal.SqlWriteJournal, Akka.Persistence.Sql"
                    connection-string = "{{text}}"
                    provider-name = "PostgreSQL.15"
                    auto-initialize = on
                    {{journal}}
                  }
                }
                query.journal.sql {
                  class = "Akka.Persistence.Sql.Query.SqlReadJournalProvider, Akka.Persistence.Sql"
                  connection-string = "{{text}}"
                  provider-name = "PostgreSQL.15"
                  {{journal.Replace("tag-write-mode", "tag-read-mode")}}
                }
                snapshot-store {
                  plugin = "akka.persistence.snapshot-store.sql"
                  sql {
                    class = "Akka.Persistence.Sql.Snapshot.SqlSnapshotStore, Akka.Persistence.Sql"
                    connection-string = "{{text}}"
                    provider-name = "PostgreSQL.15"
                    auto-initialize = on
                    {{snapshots}}
                  }
                }
              }
            }
            """);
    }

    /// <summary>The plugin for Azure tables and blobs; its assembly is in the Azure witness alone.</summary>
    static Config Azure(Options o) => ConfigurationFactory.ParseString($$"""
        akka {
          loglevel = WARNING
          stdout-loglevel = WARNING
          log-dead-letters = off
          persistence {
            journal {
              plugin = "akka.persistence.journal.azure-table"
              azure-table {
                class = "Akka.Persistence.Azure.Journal.AzureTableStorageJournal, Akka.Persistence.Azure"
                connection-string = "{{o.Connection}}"
                table-name = "AkkaJournal"
              }
            }
            query.journal.azure-table {
              class = "Akka.Persistence.Azure.Query.AzureTableStorageReadJournalProvider, Akka.Persistence.Azure"
              write-plugin = "akka.persistence.journal.azure-table"
            }
            snapshot-store {
              plugin = "akka.persistence.snapshot-store.azure-blob-store"
              azure-blob-store {
                class = "Akka.Persistence.Azure.Snapshot.AzureBlobSnapshotStore, Akka.Persistence.Azure"
                connection-string = "{{o.Connection}}"
                container-name = "akka-snapshots"
              }
            }
          }
        }
        """);

    public static async Task<int> Seed(Options o) { using var s = ActorSystem.Create("witness", Configuration(o)); await Fill(s, o); Output.Write(o, await Ask(s, o)); await s.Terminate(); return 0; }
    public static async Task<int> Read(Options o) { using var s = ActorSystem.Create("witness", Configuration(o)); Output.Write(o, await Ask(s, o)); await s.Terminate(); return 0; }

    /// <summary>Writes every account: events with tags, every third with a snapshot, every fifth with deleted messages, every seventh with all of them deleted.</summary>
    public static async Task Fill(ActorSystem system, Options o)
    {
        foreach (var (id, n) in Ids(o).Select((id, n) => (id, n)))
        {
            var actor = system.ActorOf(Props.Create(() => new Account(id)));
            var r = new Random(o.Seed * 1000 + n); var count = 3 + r.Next(8); long last = 0;
            for (var i = 0; i < count; i++)
            {
                object e = r.Next(3) == 0 ? new Withdrawn(Math.Round((decimal)r.NextDouble() * 10, 2), $"w{i} ü \"q\"") : new Deposited(1.10m + i, $"d{i}", new DateTime(2026, 1, 1, 0, 0, i, DateTimeKind.Utc).AddTicks(7));
                var snapshot = n % 3 == 0 && i == count / 2; var delete = i == count - 1 ? (n % 7 == 6 ? last + 1 : n % 5 == 4 ? last / 2 : 0) : 0;
                last = await actor.Ask<long>(new Account.Do(e, snapshot || (i == count - 1 && n % 7 == 6 && n % 14 != 13), delete), TimeSpan.FromSeconds(30));
            }
            await Task.Delay(50);
            await actor.GracefulStop(TimeSpan.FromSeconds(5));
        }
        await Task.Delay(1500);
    }

    public static async Task<object> Ask(ActorSystem system, Options o)
    {
        var answers = new SortedDictionary<string, object>(StringComparer.Ordinal);
        foreach (var id in Ids(o))
        {
            var actor = system.ActorOf(Props.Create(() => new Account(id)));
            answers[id] = await actor.Ask<Answer>(new Account.Tell(), TimeSpan.FromSeconds(30));
            await actor.GracefulStop(TimeSpan.FromSeconds(5));
        }
        var queries = Queries(system); var materializer = system.Materializer();
        var tags = new SortedDictionary<string, object>(StringComparer.Ordinal);
        foreach (var tag in new[] { "account", "kind-Deposited", "kind-Withdrawn" })
            tags[tag] = await ((ICurrentEventsByTagQuery)queries).CurrentEventsByTag(tag, Offset.NoOffset()).Select(e => $"{e.PersistenceId}:{e.SequenceNr}").RunWith(Sink.Seq<string>(), materializer);
        var ids = (await ((ICurrentPersistenceIdsQuery)queries).CurrentPersistenceIds().RunWith(Sink.Seq<string>(), materializer)).Order(StringComparer.Ordinal).ToList();
        return new { o.Mapping, Akka = typeof(ActorSystem).Assembly.GetName().Version!.ToString(), Accounts = answers, PersistenceIds = ids, Tags = tags };
    }

    /// <summary>Persists events from several actors, treating each reply as an acknowledgment. An actor that stops after a failed write is recreated, and its state must contain every acknowledged event.</summary>
    public static async Task<int> Load(Options o)
    {
        using var system = ActorSystem.Create("witness", Configuration(o));
        var errors = new ConcurrentDictionary<string, int>(); var clock = Stopwatch.StartNew(); var worst = new double[o.Clients]; var done = new long[o.Clients];
        await Task.WhenAll(Enumerable.Range(0, o.Clients).Select(async c =>
        {
            var id = $"load-{o.Seed}-{c}"; var actor = system.ActorOf(Props.Create(() => new Account(id)));
            while (clock.Elapsed.TotalSeconds < o.Seconds)
            {
                var begin = clock.Elapsed.TotalSeconds;
                try { done[c] = await actor.Ask<long>(new Account.Do(new Deposited(1m, "l", DateTime.UtcNow)), TimeSpan.FromSeconds(3)); }
                catch (Exception e)
                {
                    errors.AddOrUpdate(e.GetType().Name, 1, (_, v) => v + 1);
                    await Task.Delay(500); actor = system.ActorOf(Props.Create(() => new Account(id)));
                }
                worst[c] = Math.Max(worst[c], clock.Elapsed.TotalSeconds - begin);
            }
        }));
        var lost = 0L;
        for (var c = 0; c < o.Clients; c++)
        {
            var id = $"load-{o.Seed}-{c}"; Answer? a = null;
            for (var attempt = 0; a is null; attempt++)
                try { a = await system.ActorOf(Props.Create(() => new Account(id))).Ask<Answer>(new Account.Tell(), TimeSpan.FromSeconds(5)); }
                catch (AskTimeoutException) when (attempt < 20) { } // The journal's circuit breaker stays open for 30 s.
            lost += Math.Max(0, done[c] - a.LastSequenceNr);
        }
        Output.Line(new { acknowledged = done.Sum(), lost, longestSeconds = Math.Round(worst.Max(), 2), errors });
        await system.Terminate();
        return lost == 0 ? 0 : 1;
    }
}
