// SPDX-License-Identifier: Apache-2.0
using System.Text.Json;

namespace Witness;

public record Options(string Connection = "", string Shape = "guid", string Schema = "events", string Mapping = "default", int Streams = 20, int Seed = 1, double Seconds = 30, int Clients = 4, string Out = "", string Mode = "hotcold",
    string Endpoints = "", string User = "", string Password = "", string Ca = "", string Cert = "", string Key = "", string Direct = "", string Ids = "plain", string Lock = "", string To = "", string Acknowledged = "", string ConfigFile = "", string Nodes = "", string System = "", string Service = "");

/// <summary>Writes JSON to --out, or to standard output.</summary>
public static class Output
{
    static readonly JsonSerializerOptions Json = new() { WriteIndented = true };
    public static void Write(Options o, object value)
    {
        var text = JsonSerializer.Serialize(value, Json);
        if (o.Out.Length > 0) File.WriteAllText(o.Out, text + "\n"); else Console.WriteLine(text);
    }
    public static void Line(object value) => Console.WriteLine(JsonSerializer.Serialize(value));
}
