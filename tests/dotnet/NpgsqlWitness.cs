// SPDX-License-Identifier: Apache-2.0
using Npgsql;

namespace Witness;

public static class NpgsqlWitness
{
    /// <summary>Connects with one option after the other, and tells which the other side takes and what is in force then.</summary>
    public static async Task<int> StartupOptions(Options o)
    {
        var tries = new (string Name, string Extra, string Show)[]
        {
            ("plain", "", "select 1::text"), ("Search Path", ";Search Path=events", "show search_path"), ("Timezone", ";Timezone=Europe/Berlin", "show timezone"),
            ("Options", ";Options=-c statement_timeout=5s", "show statement_timeout"), ("Application Name", ";Application Name=witness", "show application_name"),
            ("Max Auto Prepare", ";Max Auto Prepare=20;Auto Prepare Min Usages=2", "select count(*)::text from pg_prepared_statements"),
            ("Max Auto Prepare, No Reset On Close", ";Max Auto Prepare=20;Auto Prepare Min Usages=2;No Reset On Close=true", "select 1::text"), ("Timezone, No Reset On Close", ";Timezone=Europe/Berlin;No Reset On Close=true", "show timezone"),
            ("Application Name, No Reset On Close", ";Application Name=witness;No Reset On Close=true", "show application_name"), ("Multiplexing", ";Multiplexing=true", "select 1::text"),
            ("Pooling=false", ";Pooling=false;Timezone=Europe/Berlin", "show timezone"), ("Target Session Attributes=primary", ";Target Session Attributes=primary", "select pg_is_in_recovery()::text"),
            ("Target Session Attributes=prefer-standby", ";Target Session Attributes=prefer-standby", "select pg_is_in_recovery()::text"), ("Keepalive", ";Keepalive=5;Tcp Keepalive=true", "select 1::text"),
        };
        foreach (var (name, extra, show) in tries)
        {
            try
            {
                await using var source = NpgsqlDataSource.Create(o.Connection + extra);
                var seen = new List<object?>();
                for (var i = 0; i < 4; i++) { await using var c = await source.OpenConnectionAsync(); await using var q = new NpgsqlCommand(show, c); seen.Add(await q.ExecuteScalarAsync()); }
                Output.Line(new { option = name, taken = true, seen });
            }
            catch (Exception e) { Output.Line(new { option = name, taken = false, error = (e.InnerException ?? e).Message }); }
        }
        return 0;
    }
}
