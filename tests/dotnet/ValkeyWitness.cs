// SPDX-License-Identifier: Apache-2.0
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.Caching.StackExchangeRedis;
using StackExchange.Redis;

namespace Witness;

public static class ValkeyWitness
{
    static ConfigurationOptions Configuration(Options o)
    {
        var c = new ConfigurationOptions { User = o.User.Length > 0 ? o.User : null, Password = o.Password, Ssl = o.Ca.Length > 0, AbortOnConnectFail = false, AllowAdmin = true, ConnectTimeout = 5000, SyncTimeout = 5000, AsyncTimeout = 5000 };
        foreach (var e in o.Endpoints.Split(',')) { var i = e.LastIndexOf(':'); c.EndPoints.Add(e[..i], int.Parse(e[(i + 1)..])); }
        if (o.Ca.Length > 0)
        {
            var authority = X509Certificate2.CreateFromPem(File.ReadAllText(o.Ca));
            c.CertificateValidation += (_, certificate, _, _) =>
            {
                using var chain = new X509Chain(); chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust; chain.ChainPolicy.CustomTrustStore.Add(authority); chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
                return chain.Build(new X509Certificate2(certificate!));
            };
            if (o.Cert.Length > 0) { var client = X509Certificate2.CreateFromPemFile(o.Cert, o.Key); c.CertificateSelection += (_, _, _, _, _) => client; }
        }
        return c;
    }

    /// <summary>Writes and reads back from several clients; an acknowledged write that reads wrong afterwards is lost.</summary>
    public static async Task<int> Load(Options o)
    {
        await using var mux = await ConnectionMultiplexer.ConnectAsync(Configuration(o));
        var db = mux.GetDatabase(); var written = new ConcurrentDictionary<string, string>(); var errors = new ConcurrentDictionary<string, int>(); var worst = new double[o.Clients]; var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, o.Clients).Select(async c =>
        {
            for (var n = 0; clock.Elapsed.TotalSeconds < o.Seconds; n++)
            {
                var begin = clock.Elapsed.TotalSeconds; var key = $"w{o.Seed}:{c}:{n % 5000}";
                try { await db.StringSetAsync(key, n.ToString()); written[key] = n.ToString(); }
                catch (Exception e) { errors.AddOrUpdate(e.GetType().Name + ": " + e.Message.Split(',', '\n')[0], 1, (_, v) => v + 1); written.TryRemove(key, out string? _); await Task.Delay(50); }
                worst[c] = Math.Max(worst[c], clock.Elapsed.TotalSeconds - begin);
            }
        }));
        var lost = 0;
        foreach (var (k, v) in written) if ((string?)await db.StringGetAsync(k) != v) lost++;
        Output.Line(new { keys = written.Count, lost, longestSeconds = Math.Round(worst.Max(), 2), errors, endpoints = mux.GetEndPoints().Length, library = typeof(ConnectionMultiplexer).Assembly.GetName().Version!.ToString() });
        return lost == 0 ? 0 : 1;
    }

    /// <summary>What ASP.NET applications do with a cache: IDistributedCache (hashes, expiry, scripts where the library uses them), a lock, publish and subscribe, a transaction, a batch, a stream, a sorted set.</summary>
    public static async Task<int> Cache(Options o)
    {
        await using var mux = await ConnectionMultiplexer.ConnectAsync(Configuration(o));
        var failed = 0; var prefix = o.Shape == "guid" ? "" : o.Shape;
        async Task Try(string name, Func<Task<object?>> what)
        {
            try { Output.Line(new { what = name, ok = true, result = await what() }); } catch (Exception e) { failed++; Output.Line(new { what = name, ok = false, error = e.GetType().Name + ": " + e.Message.Split('\n')[0] }); }
        }
        var db = mux.GetDatabase(); var k = $"{prefix}witness:{Guid.NewGuid():N}";
        await Try("connect", async () => { await Task.Yield(); return $"{mux.GetEndPoints().Length} endpoints, {string.Join(' ', mux.GetServers().Select(s => s.ServerType).Distinct())}, version {mux.GetServers()[0].Version}"; });
        using var cache = new RedisCache(new RedisCacheOptions { ConnectionMultiplexerFactory = () => Task.FromResult<IConnectionMultiplexer>(mux), InstanceName = prefix + "app:" });
        await Try("IDistributedCache set, get, refresh, remove", async () =>
        {
            await cache.SetAsync("a", [1, 2, 3], new() { SlidingExpiration = TimeSpan.FromMinutes(5), AbsoluteExpirationRelativeToNow = TimeSpan.FromHours(1) });
            await cache.RefreshAsync("a"); var got = await cache.GetAsync("a"); await cache.RemoveAsync("a"); var gone = await cache.GetAsync("a");
            return got is [1, 2, 3] && gone is null;
        });
        await Try("lock take, extend, release", async () => await db.LockTakeAsync(k + ":lock", "me", TimeSpan.FromSeconds(30)) && await db.LockExtendAsync(k + ":lock", "me", TimeSpan.FromSeconds(30)) && await db.LockReleaseAsync(k + ":lock", "me"));
        await Try("publish, subscribe", async () =>
        {
            var got = new TaskCompletionSource<string>(); var channel = RedisChannel.Literal(prefix + "witness"); var subscriber = mux.GetSubscriber();
            await subscriber.SubscribeAsync(channel, (_, m) => got.TrySetResult(m!)); await subscriber.PublishAsync(channel, "hello");
            return await got.Task.WaitAsync(TimeSpan.FromSeconds(5)) == "hello";
        });
        await Try("transaction with a condition", async () => { var t = db.CreateTransaction(); t.AddCondition(Condition.KeyNotExists(k + "{t}a")); _ = t.StringSetAsync(k + "{t}a", 1); _ = t.StringIncrementAsync(k + "{t}b"); return await t.ExecuteAsync(); });
        await Try("script", async () => (long)await db.ScriptEvaluateAsync("return redis.call('incr', KEYS[1])", [k + ":n"]) == 1);
        await Try("batch over many slots", async () => { var b = db.CreateBatch(); var all = Enumerable.Range(0, 500).Select(n => b.StringSetAsync($"{k}:{n}", n, TimeSpan.FromMinutes(1))).ToArray(); b.Execute(); return (await Task.WhenAll(all)).All(x => x); });
        await Try("stream, group, acknowledge", async () => { var id = await db.StreamAddAsync(k + ":s", "f", "v"); await db.StreamCreateConsumerGroupAsync(k + ":s", "g", "0"); var got = await db.StreamReadGroupAsync(k + ":s", "g", "c", ">"); return await db.StreamAcknowledgeAsync(k + ":s", "g", got[0].Id) == 1 && got[0].Id == id; });
        await Try("sorted set, hash", async () => await db.SortedSetAddAsync(k + ":z", "m", 1.5) && await db.HashSetAsync(k + ":h", "f", "v"));
        await Try("expiry of a hash field (server 9.0 and later)", async () => { RedisValue f = "f"; if (mux.GetServers()[0].InfoRawAsync("server").Result!.Contains("valkey_version:8")) return "not before 9.0"; var e = await db.HashFieldExpireAsync(k + ":h", ["f"], TimeSpan.FromMinutes(1)); return e[0].ToString(); });
        await Try("keys by pattern", async () => { var n = 0; foreach (var s in mux.GetServers().Where(s => !s.IsReplica)) await foreach (var _ in s.KeysAsync(pattern: k + "*")) n++; return n; });
        await Try("read from replicas", async () => { await db.StringSetAsync(k + ":r", "x"); for (var n = 0; n < 20; n++) { await Task.Delay(100); if (await db.StringGetAsync(k + ":r", CommandFlags.DemandReplica) == "x") return $"after {n + 1} tries"; } throw new Exception("null from replicas for 2 s"); });
        await Try("commands that must be refused: FLUSHALL, CONFIG SET, ACL", async () =>
        {
            var refused = new List<string>();
            foreach (var c in new[] { new[] { "FLUSHALL" }, ["CONFIG", "SET", "maxmemory", "1"], ["ACL", "LIST"], ["SHUTDOWN", "NOSAVE", "NOW"] })
                try { await mux.GetServers()[0].ExecuteAsync(c[0], [.. c.Skip(1)]); } catch (RedisServerException e) when (e.Message.Contains("NOPERM") || e.Message.Contains("ERR unknown")) { refused.Add(c[0]); }
            return string.Join(' ', refused);
        });
        return failed == 0 ? 0 : 1;
    }
}
