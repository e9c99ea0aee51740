// SPDX-License-Identifier: Apache-2.0
using System.Collections.Concurrent;
using System.Diagnostics;
using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using Akka.Discovery;

namespace Witness;

/// <summary>Nodes of one Akka.NET cluster in this process, which find each other by Akka.Discovery (Akka.Management's bootstrap needs a package that is not to be had here), with sharded accounts whose events lie in PostgreSQL.</summary>
public static class AkkaCluster
{
    public record Command(string Id, object Inner);

    sealed class Extractor() : HashCodeMessageExtractor(30)
    {
        public override string EntityId(object message) => message is Command c ? c.Id : "";
        public override object EntityMessage(object message) => ((Command)message).Inner;
    }

    static Config Configuration(Options o, string address, string[] all)
    {
        var ours = ConfigurationFactory.ParseString($$"""
            akka {
              loglevel = OFF
              coordinated-shutdown.run-by-actor-system-terminate = off
              actor.provider = cluster
              remote.dot-netty.tcp {
                hostname = "{{address}}"
                port = 4053
              }
            }
            """);
        var file = o.ConfigFile.Length > 0 ? ConfigurationFactory.ParseString(File.ReadAllText(o.ConfigFile)) : ConfigurationFactory.ParseString($$"""
            akka {
              cluster {
                downing-provider-class = "Akka.Cluster.SBR.SplitBrainResolverProvider, Akka.Cluster"
                split-brain-resolver.active-strategy = keep-majority
              }
              discovery {
                method = config
                config.services.witness.endpoints = [{{string.Join(", ", all.Select(a => $"\"{a}:4053\""))}}]
              }
            }
            """);
        return ours.WithFallback(file).WithFallback(AkkaWitness.Configuration(o)).WithFallback(ClusterSharding.DefaultConfig());
    }

    /// <summary>Persists through shard regions from every node; at a third of the time one node is cut off without leaving. Acknowledged events must be there at the end.</summary>
    public static async Task<int> Run(Options o)
    {
        var addresses = (o.Nodes.Length > 0 ? o.Nodes : "127.0.0.11,127.0.0.12,127.0.0.13").Split(',');
        var name = o.System.Length > 0 ? o.System : "witness"; var service = o.Service.Length > 0 ? o.Service : "witness"; var clock = Stopwatch.StartNew();
        var systems = addresses.Select(a => ActorSystem.Create(name, Configuration(o, a, addresses))).ToList();
        var regions = new List<IActorRef>();
        foreach (var s in systems)
        {
            var found = await Discovery.Get(s).Default.Lookup(new Lookup(service), TimeSpan.FromSeconds(5));
            await Cluster.Get(s).JoinSeedNodesAsync(found.Addresses.Select(t => new Address("akka.tcp", name, t.Host, t.Port ?? 4053)).OrderBy(x => x.Host, StringComparer.Ordinal));
            regions.Add(await ClusterSharding.Get(s).StartAsync("account", id => Props.Create(() => new Account($"sharded-{id}")), ClusterShardingSettings.Create(s), new Extractor()));
        }
        while (systems.Any(s => Cluster.Get(s).State.Members.Count(m => m.Status == MemberStatus.Up) < systems.Count))
        {
            if (clock.Elapsed.TotalSeconds > 60) { Output.Line(new { formed = false, members = systems.Select(s => Cluster.Get(s).State.Members.Count) }); return 1; }
            await Task.Delay(200);
        }
        var formed = clock.Elapsed.TotalSeconds; Output.Line(new { formed = true, seconds = Math.Round(formed, 1), members = Cluster.Get(systems[0]).State.Members.Select(m => m.Address.ToString()) });
        var done = new ConcurrentDictionary<string, long>(); var errors = new ConcurrentDictionary<string, int>(); var worst = new ConcurrentDictionary<string, double>(); var dead = -1; var start = clock.Elapsed.TotalSeconds;
        var cut = systems.Count > 1 && o.Mode != "whole" ? Task.Run(async () =>
        {
            await Task.Delay(TimeSpan.FromSeconds(o.Seconds / 3)); dead = systems.Count - 1;
            Output.Line(new { t = DateTime.UtcNow.ToString("HH:mm:ss.fff"), cutOff = addresses[dead] }); await systems[dead].Terminate();
        }) : Task.CompletedTask;
        await Task.WhenAll(Enumerable.Range(0, o.Clients).Select(async c =>
        {
            for (var n = 0; clock.Elapsed.TotalSeconds - start < o.Seconds; n++)
            {
                var id = $"{o.Seed}-{c}"; var begin = clock.Elapsed.TotalSeconds; var node = (c + n) % systems.Count; if (node == dead) node = 0;
                try { done[id] = await regions[node].Ask<long>(new Command(id, new Account.Do(new Deposited(1m, "s", DateTime.UtcNow))), TimeSpan.FromSeconds(5)); }
                catch (Exception e) { errors.AddOrUpdate(e.GetType().Name, 1, (_, v) => v + 1); await Task.Delay(200); }
                worst[id] = Math.Max(worst.GetValueOrDefault(id), clock.Elapsed.TotalSeconds - begin);
            }
        }));
        await cut;
        long lost = 0;
        foreach (var (id, acknowledged) in done)
        {
            Answer? a = null;
            for (var attempt = 0; a is null; attempt++)
                try { a = await regions[0].Ask<Answer>(new Command(id, new Account.Tell()), TimeSpan.FromSeconds(5)); } catch (AskTimeoutException) when (attempt < 20) { }
            lost += Math.Max(0, acknowledged - a.LastSequenceNr);
        }
        Output.Line(new { acknowledged = done.Values.Sum(), lost, longestSeconds = Math.Round(worst.Values.Max(), 2), errors, members = Cluster.Get(systems[0]).State.Members.Count });
        foreach (var s in systems.Where((_, i) => i != dead)) await s.Terminate();
        return lost == 0 ? 0 : 1;
    }
}
