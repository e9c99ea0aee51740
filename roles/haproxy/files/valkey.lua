-- SPDX-License-Identifier: Apache-2.0
-- Route to the Valkey server that a majority of the Sentinels names, and to none without a majority.
--
-- A server's own role is unreliable: a former primary that comes back still reports it, and loses every write that it accepts.
local INTERVAL = 100 -- milliseconds between two counts of the votes
local HOLD = 15000   -- milliseconds that a new connection waits for a majority
-- HAProxy 3.0 never closes a session that is shut down while it connects, so this is longer than `timeout connect`.
local DRAIN = 1200
local FIRST_CHECKS = 4  -- seconds after which a new worker has checked every Sentinel

local votes = {}  -- by Sentinel, the endpoint that it named last
local primary  -- the name of the enabled server
local draining = {}  -- by server name, the milliseconds until its sessions are closed

-- The health check's message is the Sentinel's reply in hexadecimal: an array of address and port. It is empty during a check.
local function vote(name, sentinel)
  local stats = sentinel:get_stats()
  local hex = tostring(stats["last_chk"]):match("^%x+$") or ""
  local reply = hex:gsub("%x%x", function(byte) return string.char(tonumber(byte, 16)) end)
  local address, port = reply:match("^%*2\r\n%$%d+\r\n(%S+)\r\n%$%d+\r\n(%d+)\r\n")
  votes[name] = stats["status"]:find("^UP") and (address and address .. ":" .. port or votes[name])
  return votes[name]
end

-- Two of four suffice unless the others disagree, because every failover needs one of them. This matters while a host is added.
local function elected(servers, sentinels)
  local counts, voters, cast = {}, 0, 0
  for name, sentinel in pairs(sentinels) do
    local endpoint = vote(name, sentinel)
    voters = voters + 1
    if endpoint then
      counts[endpoint], cast = (counts[endpoint] or 0) + 1, cast + 1
    end
  end
  for name, server in pairs(servers) do
    local count = counts[(server:get_addr():gsub("[%[%]]", ""))] or 0
    if 2 * count >= voters and 2 * count > cast then
      return name
    end
  end
  -- A single Sentinel cannot fail over while it restarts, so its clients need not be disconnected.
  return voters == 1 and cast == 0 and primary or nil
end

core.register_fetches("valkey_primary", function()
  return (primary or core.get_info()["Uptime_sec"] >= FIRST_CHECKS) and "primary=" .. (primary or "") or "starting"
end)

-- After a reload, the old worker keeps its sessions but runs no health checks, so it queries the new one.
local function elected_by_new_worker(servers)
  if primary and servers[primary]:get_stats()["scur"] == 0 then
    return primary
  end
  local socket = core.tcp()
  socket:settimeout(2)
  local reply = socket:connect("127.0.0.1", tonumber(os.getenv("HOLDFAST_LIVENESS_PORT")))
    and socket:send("GET /valkey HTTP/1.0\r\n\r\n") and socket:receive("*a")
  socket:close()
  local name = (reply or ""):match("primary=(%S*)") or primary
  return servers[name] and name
end

core.register_task(function()
  local servers, sentinels = core.backends["valkey_members"].servers, core.backends["valkey_sentinels"].servers
  while true do
    local name
    if core.get_info()["Stopping"] == 1 then
      name = elected_by_new_worker(servers)
    else
      name = elected(servers, sentinels)
    end
    if name ~= primary then
      if name then
        servers[name]:set_ready()
        draining[name] = nil
      end
      if primary then
        servers[primary]:set_maint()
        draining[primary] = DRAIN
      end
      primary = name
    end
    for old, left in pairs(draining) do
      draining[old] = left > 0 and left - INTERVAL or nil
      if left <= 0 then
        servers[old]:shut_sess()
      end
    end
    core.msleep(INTERVAL)
  end
end)

-- After a reload, no Sentinel has been checked yet. Closing the connection would look like an outage to the client.
core.register_action("await_valkey", { "tcp-req" }, function()
  for _ = 1, HOLD // INTERVAL do
    if primary then
      return
    end
    core.msleep(INTERVAL)
  end
end)
