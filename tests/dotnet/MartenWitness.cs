// SPDX-License-Identifier: Apache-2.0
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using JasperFx;
using JasperFx.Events;
using JasperFx.Events.Daemon;
using JasperFx.Events.Projections;
using JasperFx.Events.Tags;
using JasperFx.MultiTenancy;
using Marten;
using Marten.Events;
using Marten.Events.Aggregation;
using Marten.Events.Archiving;
using Marten.Storage;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Witness;

public record OrderPlaced(string Customer, decimal Amount, DateTimeOffset At);
public record ItemAdded(string Sku, int Quantity, decimal Price, Dictionary<string, string>? Attributes);
public record OrderPaid(decimal Amount, DateTimeOffset At);
public record OrderShipped(string Carrier, double WeightKg, DateTimeOffset At);
public record NoteWritten(string Text);

/// <summary>State of an order, folded from its events.</summary>
public class Order
{
    public Guid Id { get; set; }
    public string Customer { get; set; } = "";
    public decimal Amount { get; set; }
    public int Items { get; set; }
    public decimal Value { get; set; }
    public bool Paid { get; set; }
    public string? Carrier { get; set; }
    public List<string> Notes { get; set; } = [];
    public void Apply(OrderPlaced e) { Customer = e.Customer; Amount = e.Amount; }
    public void Apply(ItemAdded e) { Items += e.Quantity; Value += e.Quantity * e.Price; }
    public void Apply(OrderPaid e) => Paid = true;
    public void Apply(OrderShipped e) => Carrier = e.Carrier;
    public void Apply(NoteWritten e) => Notes.Add(e.Text);
}

/// <summary>The same for streams whose identity is a string.</summary>
public class OrderByKey
{
    public string Id { get; set; } = "";
    public string Customer { get; set; } = "";
    public decimal Amount { get; set; }
    public int Items { get; set; }
    public decimal Value { get; set; }
    public bool Paid { get; set; }
    public string? Carrier { get; set; }
    public List<string> Notes { get; set; } = [];
    public void Apply(OrderPlaced e) { Customer = e.Customer; Amount = e.Amount; }
    public void Apply(ItemAdded e) { Items += e.Quantity; Value += e.Quantity * e.Price; }
    public void Apply(OrderPaid e) => Paid = true;
    public void Apply(OrderShipped e) => Carrier = e.Carrier;
    public void Apply(NoteWritten e) => Notes.Add(e.Text);
}

/// <summary>Tags of the dynamic consistency boundary: rows in tables of their own, keyed by seq_id.</summary>
public record CustomerTag(string Value);
public record SkuTag(Guid Value);

/// <summary>A binary serializer as an application would write one: such events have '{}' in data and their bytes in bdata.</summary>
public class GzipJson : JasperFx.Events.IEventBinarySerializer
{
    public byte[] Serialize(Type type, object value) { using var m = new MemoryStream(); using (var z = new System.IO.Compression.GZipStream(m, System.IO.Compression.CompressionLevel.Fastest)) JsonSerializer.Serialize(z, value, type); return m.ToArray(); }
    public object Deserialize(Type type, byte[] bytes) { using var z = new System.IO.Compression.GZipStream(new MemoryStream(bytes), System.IO.Compression.CompressionMode.Decompress); return JsonSerializer.Deserialize(z, type)!; }
}

public static class MartenWitness
{
    static readonly string[] Tenants = ["north", "süd", "Tenant-3"];

    /// <summary>Shapes of the store: what its options change in the tables.</summary>
    static void Configure(StoreOptions m, Options o, string connection)
    {
        m.Connection(connection);
        if (o.Lock.Length > 0) m.Events.UseAdvisoryLockTransaction = o.Lock == "transaction";
        m.DatabaseSchemaName = o.Schema;
        m.Events.DatabaseSchemaName = o.Schema;
        switch (o.Shape)
        {
            case "guid": case "compacted": break;
            case "string": m.Events.StreamIdentity = StreamIdentity.AsString; break;
            case "conjoined": m.Events.TenancyStyle = TenancyStyle.Conjoined; m.Policies.AllDocumentsAreMultiTenanted(); m.Events.MetadataConfig.EnableAll(); break;
            case "archived": m.Events.UseArchivedStreamPartitioning = true; break;
            case "metadata": m.Events.MetadataConfig.EnableAll(); m.Events.AppendMode = EventAppendMode.Rich; break;
            case "tagged":
                m.Events.RegisterTagType<CustomerTag>("customer").ForAggregate<Order>(); m.Events.RegisterTagType<SkuTag>("sku").ForAggregate<Order>();
                m.Events.EnableStrictStreamIdentityEnforcement = true; m.Events.EnableEventSkippingInProjectionsOrSubscriptions = true; m.Events.EnableUniqueIndexOnEventId = true;
                m.Events.MetadataConfig.UserNameEnabled = true; m.Events.MetadataConfig.CorrelationIdEnabled = true; break;
            case "source": m.Events.TenancyStyle = TenancyStyle.Conjoined; m.Policies.AllDocumentsAreMultiTenanted(); m.Events.AppendMode = EventAppendMode.Rich; m.Events.UseIdentityMapForAggregates = true; break; // the source document's settings, made valid: it leaves events single-tenant, which Marten refuses beside tenanted documents
            case "binary": m.Events.UseBinarySerializer<ItemAdded>(new GzipJson()); break;
            case "tenants": m.Events.TenancyStyle = TenancyStyle.Conjoined; m.Policies.AllDocumentsAreMultiTenanted(); m.Events.UseTenantPartitionedEvents = true; break;
            default: throw new ArgumentException($"shape {o.Shape}: guid, string, conjoined, archived, metadata, compacted, tagged, binary, tenants, source");
        }
        if (o.Shape == "string") m.Projections.Snapshot<OrderByKey>(SnapshotLifecycle.Async); else m.Projections.Snapshot<Order>(SnapshotLifecycle.Async);
    }

    static DocumentStore Store(Options o) => DocumentStore.For(m => Configure(m, o, o.Connection));
    static bool Keyed(Options o) => o.Shape == "string";
    static bool Tenanted(Options o) => o.Shape is "conjoined" or "tenants" or "source";
    static Guid Sku(int n) => new(MD5.HashData(Encoding.UTF8.GetBytes($"sku/{n}")));
    static string[] TenantsOf(Options o) => Tenanted(o) ? Tenants : ["*DEFAULT*"];
    static IDocumentSession Session(DocumentStore s, Options o, string tenant) => Tenanted(o) ? s.LightweightSession(tenant) : s.LightweightSession();
    static Guid Id(Options o, string tenant, int n) => new(MD5.HashData(Encoding.UTF8.GetBytes($"{o.Seed}/{tenant}/{n}")));
    static string Key(Options o, int n) => $"order/{o.Seed}-{n:d4} ü";

    static object[] Events(Options o, int n)
    {
        var r = new Random(o.Seed * 10_000 + n);
        var at = new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.FromHours(2)).AddTicks(r.Next(10_000_000)).AddMinutes(n);
        var list = new List<object> { new OrderPlaced($"Kundin \"{n}\" \\ O'Neil ☃ \u0001", 1.10m + n, at) };
        for (var i = 0; i < r.Next(1, 6); i++)
            list.Add(new ItemAdded($"SKU-{r.Next(1000):d4}", r.Next(1, 9), Math.Round((decimal)r.NextDouble() * 100, 4), i % 2 == 0 ? null : new() { ["z"] = "1e3", ["a"] = "" }));
        if (n % 2 == 0) list.Add(new OrderPaid(1.10m + n, at.AddDays(1)));
        if (n % 4 == 0) list.Add(new OrderShipped("Träger", r.NextDouble() * 1e-7, at.AddDays(2)));
        if (n % 5 == 0) list.Add(new NoteWritten("line 1\nline 2\t|end"));
        return list.ToArray();
    }

    public static async Task<int> Seed(Options o)
    {
        await using var store = Store(o);
        await store.Storage.ApplyAllConfiguredChangesToDatabaseAsync();
        if (o.Shape == "tenants") await store.Advanced.AddMartenManagedTenantsAsync(default, Tenants.ToDictionary(t => t, t => "t" + Array.IndexOf(Tenants, t)));
        foreach (var tenant in TenantsOf(o))
            for (var n = 0; n < o.Streams; n++)
            {
                var events = Events(o, n);
                var first = events.Take(2).ToArray();
                var rest = events.Skip(2).ToArray();
                foreach (var (part, start) in new[] { (first, true), (rest, false) })
                {
                    if (part.Length == 0) continue;
                    await using var session = Session(store, o, tenant);
                    if (o.Shape is "conjoined" or "metadata" or "tagged") { session.CorrelationId = $"correlation-{n}"; session.CausationId = $"cause-{n}"; session.LastModifiedBy = "witness"; session.SetHeader("source", $"seed {o.Seed}"); }
                    var wrapped = o.Shape != "tagged" ? part : [.. part.Select(e => (object)(e switch
                    {
                        OrderPlaced => session.Events.BuildEvent(e).WithTag(new CustomerTag($"customer {n % 3}")), ItemAdded i => session.Events.BuildEvent(e).WithTag(new CustomerTag($"customer {n % 3}"), new SkuTag(Sku(i.Quantity))),
                        _ => session.Events.BuildEvent(e),
                    }))];
                    if (Keyed(o)) { if (start) session.Events.StartStream<OrderByKey>(Key(o, n), wrapped); else session.Events.Append(Key(o, n), wrapped); }
                    else { if (start) session.Events.StartStream<Order>(Id(o, tenant, n), wrapped); else session.Events.Append(Id(o, tenant, n), wrapped); }
                    await session.SaveChangesAsync();
                }
                if (o.Shape == "compacted" && n % 4 == 3)
                {   // Compaction replaces a stream's events up to a version by one that carries the aggregate.
                    await using var session = Session(store, o, tenant);
                    await session.Events.CompactStreamAsync<Order>(Id(o, tenant, n), x => { if (n % 8 == 3) x.Version = 2; });
                    await session.SaveChangesAsync();
                    await using var more = Session(store, o, tenant);
                    more.Events.Append(Id(o, tenant, n), new NoteWritten("after compaction")); await more.SaveChangesAsync();
                }
                if (n % 7 == 6)
                {
                    await using var session = Session(store, o, tenant);
                    if (Keyed(o)) session.Events.ArchiveStream(Key(o, n)); else session.Events.ArchiveStream(Id(o, tenant, n));
                    await session.SaveChangesAsync();
                }
                if (n % 9 == 8)
                {   // An append that fails leaves a gap or a tombstone behind, as in a real store.
                    try
                    {
                        await using var session = Session(store, o, tenant);
                        if (Keyed(o)) session.Events.Append(Key(o, n), 999, new NoteWritten("never")); else session.Events.Append(Id(o, tenant, n), 999, new NoteWritten("never"));
                        await session.SaveChangesAsync();
                    }
                    catch (Exception e) { Output.Line(new { expected = e.GetType().Name }); }
                }
            }
        await CatchUp(store);
        Output.Write(o, await Truth(store, o));
        return 0;
    }

    static async Task CatchUp(DocumentStore store)
    {
        using var daemon = await store.BuildProjectionDaemonAsync();
        await daemon.StartAllAsync();
        await daemon.WaitForNonStaleData(TimeSpan.FromMinutes(2));
        await daemon.StopAllAsync();
    }

    public static async Task<int> Read(Options o)
    {
        await using var store = Store(o);
        await CatchUp(store);
        Output.Write(o, await Truth(store, o));
        return 0;
    }

    /// <summary>What the store holds as Marten tells it: events in order, live aggregates and projected documents of each tenant.</summary>
    static async Task<object> Truth(DocumentStore store, Options o)
    {
        var tenants = new SortedDictionary<string, object>(StringComparer.Ordinal);
        foreach (var tenant in TenantsOf(o))
        {
            await using var session = Session(store, o, tenant);
            var all = (await session.Events.QueryAllRawEvents().Where(x => x.MaybeArchived()).ToListAsync()).OrderBy(e => e.Sequence).ToList();
            var events = all.Select(e => new
            {
                e.Sequence, Stream = Keyed(o) ? e.StreamKey! : e.StreamId.ToString(), e.Version, e.Id, Type = e.EventTypeName, DotNet = e.DotNetTypeName,
                Timestamp = e.Timestamp.ToUniversalTime().ToString("O"), e.TenantId, e.IsArchived, e.CorrelationId, e.CausationId, e.UserName,
                Headers = e.Headers is { Count: > 0 } ? JsonSerializer.Serialize(e.Headers) : null, Data = JsonSerializer.Serialize(e.Data, e.Data.GetType()),
            }).ToList();
            var streams = new List<object>();
            foreach (var group in all.GroupBy(e => Keyed(o) ? e.StreamKey! : e.StreamId.ToString()).OrderBy(g => g.Key, StringComparer.Ordinal))
            {
                object? live = Keyed(o) ? await session.Events.AggregateStreamAsync<OrderByKey>(group.Key) : await session.Events.AggregateStreamAsync<Order>(Guid.Parse(group.Key));
                object? stored = Keyed(o) ? await session.LoadAsync<OrderByKey>(group.Key) : await session.LoadAsync<Order>(Guid.Parse(group.Key));
                var state = Keyed(o) ? await session.Events.FetchStreamStateAsync(group.Key) : await session.Events.FetchStreamStateAsync(Guid.Parse(group.Key));
                streams.Add(new { Stream = group.Key, Version = state?.Version, state?.IsArchived, AggregateType = state?.AggregateType?.Name, Live = live, Projected = stored });
            }
            var tags = new SortedDictionary<string, object>(StringComparer.Ordinal);
            if (o.Shape == "tagged")
            {
                for (var n = 0; n < 3; n++) tags[$"customer {n}"] = (await session.Events.QueryByTagsAsync(new EventTagQuery().Or<CustomerTag>(new CustomerTag($"customer {n}")))).Select(e => e.Sequence).Order().ToArray();
                for (var n = 1; n < 9; n++) tags[$"sku {n}"] = (await session.Events.QueryByTagsAsync(new EventTagQuery().Or<SkuTag>(new SkuTag(Sku(n))))).Select(e => e.Sequence).Order().ToArray();
            }
            tenants[tenant] = new { EventCount = events.Count, Tags = tags.Count > 0 ? tags : null, Events = events, Streams = streams };
        }
        return new { o.Shape, o.Schema, Marten = typeof(DocumentStore).Assembly.GetName().Version!.ToString(), Tenants = tenants };
    }

    public static async Task<int> Append(Options o)
    {
        await using var store = Store(o);
        var appended = 0;
        foreach (var tenant in TenantsOf(o))
            for (var n = 0; n < o.Streams; n++)
            {
                if (n % 7 == 6) continue; // archived
                await using var session = Session(store, o, tenant);
                var before = Keyed(o) ? await session.Events.FetchStreamStateAsync(Key(o, n)) : await session.Events.FetchStreamStateAsync(Id(o, tenant, n));
                if (before is null) { Output.Line(new { tenant, n, missing = true }); return 1; }
                var note = new NoteWritten($"after {before.Version}");
                if (Keyed(o)) session.Events.Append(Key(o, n), before.Version + 1, note); else session.Events.Append(Id(o, tenant, n), before.Version + 1, note);
                await session.SaveChangesAsync();
                appended++;
            }
        await CatchUp(store);
        Output.Line(new { appended });
        return 0;
    }

    /// <summary>An application with an async daemon, as the source document has it (HotCold), telling each second how far it is.</summary>
    public static async Task<int> Daemon(Options o)
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Logging.ClearProviders();
        builder.Logging.AddSimpleConsole(c => { c.SingleLine = true; c.TimestampFormat = "HH:mm:ss.fff "; });
        builder.Logging.SetMinimumLevel(LogLevel.Warning);
        builder.Services.AddMarten(m => Configure(m, o, o.Direct.Length > 0 ? o.Direct : o.Connection)).AddAsyncDaemon(o.Mode == "solo" ? DaemonMode.Solo : DaemonMode.HotCold);
        using var host = builder.Build();
        await host.StartAsync();
        var store = host.Services.GetRequiredService<IDocumentStore>();
        var coordinator = host.Services.GetRequiredService<Marten.Events.Daemon.Coordination.IProjectionCoordinator>();
        var clock = Stopwatch.StartNew();
        while (clock.Elapsed.TotalSeconds < o.Seconds)
        {
            try
            {
                var progress = await store.Advanced.AllProjectionProgress();
                var agents = coordinator.DaemonForMainDatabase().CurrentAgents().Select(a => $"{a.Name.Identity} {a.Status}").ToArray();
                Output.Line(new { t = DateTime.UtcNow.ToString("HH:mm:ss.fff"), agents, progress = progress.ToDictionary(p => p.ShardName, p => p.Sequence) });
            }
            catch (Exception e) { Output.Line(new { t = DateTime.UtcNow.ToString("HH:mm:ss.fff"), error = e.GetType().Name, e.Message }); }
            await Task.Delay(1000);
        }
        await host.StopAsync(TimeSpan.FromSeconds(5));
        return 0;
    }

    /// <summary>Appends from several clients; an event counts when SaveChangesAsync has returned. Every acknowledged one goes to --out.</summary>
    public static async Task<int> Load(Options o)
    {
        await using var store = Store(o);
        await store.Storage.ApplyAllConfiguredChangesToDatabaseAsync();
        var acknowledged = new ConcurrentBag<string>();
        var errors = new ConcurrentDictionary<string, int>();
        var worst = new double[o.Clients];
        var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, o.Clients).Select(async client =>
        {
            for (var n = 0; clock.Elapsed.TotalSeconds < o.Seconds; n++)
            {
                var begin = clock.Elapsed.TotalSeconds;
                var id = Guid.NewGuid();
                try
                {
                    await using var session = Session(store, o, TenantsOf(o)[0]);
                    if (Keyed(o)) session.Events.StartStream<OrderByKey>(id.ToString(), Events(o, n)); else session.Events.StartStream<Order>(id, Events(o, n));
                    await session.SaveChangesAsync();
                    acknowledged.Add(id.ToString());
                }
                catch (Exception e) { errors.AddOrUpdate((e.InnerException ?? e).GetType().Name + ": " + (e.InnerException ?? e).Message.Split('\n')[0], 1, (_, v) => v + 1); await Task.Delay(100); }
                worst[client] = Math.Max(worst[client], clock.Elapsed.TotalSeconds - begin);
            }
        }));
        if (o.Out.Length > 0) await File.WriteAllLinesAsync(o.Out, acknowledged);
        Output.Line(new { acknowledged = acknowledged.Count, perSecond = Math.Round(acknowledged.Count / clock.Elapsed.TotalSeconds), longestSeconds = Math.Round(worst.Max(), 2), errors });
        return 0;
    }

    /// <summary>A large store, through Marten's own bulk append: streams of 20 events each, in batches of 2,000 streams.</summary>
    public static async Task<int> Bulk(Options o)
    {
        await using var store = Store(o);
        await store.Storage.ApplyAllConfiguredChangesToDatabaseAsync();
        var clock = Stopwatch.StartNew(); var count = 0L;
        for (var from = 0; from < o.Streams; from += 2000)
        {
            var batch = new List<StreamAction>();
            for (var n = from; n < Math.Min(from + 2000, o.Streams); n++)
            {
                object[] events = [.. Enumerable.Repeat(0, 4).SelectMany((_, k) => Events(o, n * 4 + k)).Take(20)];
                batch.Add(Keyed(o) ? StreamAction.Start(store.Events, Key(o, n), events) : StreamAction.Start(store.Events, Id(o, "bulk", n), events));
                count += events.Length;
            }
            await store.BulkInsertEventsAsync(batch, batchSize: 10_000);
        }
        Output.Line(new { streams = o.Streams, events = count, seconds = Math.Round(clock.Elapsed.TotalSeconds, 1), perSecond = Math.Round(count / clock.Elapsed.TotalSeconds) });
        return 0;
    }

    /// <summary>What a .NET developer would do instead of an export and an import: read the store in sequence order and hand it to Marten's streaming import, sequence numbers kept.</summary>
    public static async Task<int> Copy(Options o)
    {
        await using var source = Store(o); await using var target = DocumentStore.For(m => Configure(m, o, o.To));
        await target.Storage.ApplyAllConfiguredChangesToDatabaseAsync();
        var clock = Stopwatch.StartNew(); var count = 0L;
        var headers = new List<BulkEventStreamHeader>();
        await using (var connection = new Npgsql.NpgsqlConnection(o.Connection))
        {
            await connection.OpenAsync();
            await using var q = new Npgsql.NpgsqlCommand($"select id, version from {o.Schema}.mt_streams", connection); await using var r = await q.ExecuteReaderAsync();
            while (await r.ReadAsync()) headers.Add(Keyed(o) ? new BulkEventStreamHeader { Key = r.GetString(0), Version = r.GetInt64(1), AggregateType = typeof(OrderByKey) } : new BulkEventStreamHeader { Id = r.GetGuid(0), Version = r.GetInt64(1), AggregateType = typeof(Order) });
        }
        async IAsyncEnumerable<IEvent> InOrder()
        {
            await using var session = source.QuerySession();
            for (var last = 0L; ;)
            {
                var page = await session.Events.QueryAllRawEvents().Where(e => e.Sequence > last && e.MaybeArchived()).OrderBy(e => e.Sequence).Take(10_000).ToListAsync();
                if (page.Count == 0) yield break;
                foreach (var e in page) { count++; yield return e; }
                last = page[^1].Sequence;
            }
        }
        await target.BulkInsertEventStreamAsync("*DEFAULT*", headers, InOrder(), BulkEventSequenceMode.PreserveSourceSequence, batchSize: 10_000);
        Output.Line(new { events = count, seconds = Math.Round(clock.Elapsed.TotalSeconds, 1), perSecond = Math.Round(count / clock.Elapsed.TotalSeconds), peakMemoryMiB = Process.GetCurrentProcess().PeakWorkingSet64 >> 20 });
        return 0;
    }

    /// <summary>Acknowledged streams (--acknowledged FILE, one id a line) must all be there, complete, and projected once: the projected document equals the live aggregate.</summary>
    public static async Task<int> Verify(Options o)
    {
        await using var store = Store(o);
        await CatchUp(store);
        var ids = await File.ReadAllLinesAsync(o.Acknowledged); long missing = 0, wrong = 0;
        await using var session = Session(store, o, TenantsOf(o)[0]);
        foreach (var id in ids)
        {
            object? live = Keyed(o) ? await session.Events.AggregateStreamAsync<OrderByKey>(id) : await session.Events.AggregateStreamAsync<Order>(Guid.Parse(id));
            object? projected = Keyed(o) ? await session.LoadAsync<OrderByKey>(id) : await session.LoadAsync<Order>(Guid.Parse(id));
            if (live is null) missing++; else if (JsonSerializer.Serialize(live) != JsonSerializer.Serialize(projected)) wrong++;
        }
        Output.Line(new { acknowledged = ids.Length, missing, projectedWrongly = wrong });
        return missing + wrong == 0 ? 0 : 1;
    }
}
