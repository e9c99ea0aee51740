-- SPDX-License-Identifier: Apache-2.0
-- hold(backend, seconds, single, otherwise): queue a new connection until a server in the backend can accept it, and store that
-- server's name in txn.member for a use-server rule.
--
-- HAProxy closes a connection immediately if no server is up. PgBouncer treats this as a failed login and rejects all queries until a
-- login succeeds, so applications would see errors during a failover. A queued connection is only delayed until there is a new primary.
--
-- A server that is marked up may have failed since its last check, so it is selected only after it has answered a probe. A login to
-- a frozen or stopping server would otherwise fail. A connection to an unreachable host would wait for the connect
-- timeout, and if the server is marked down in the meantime, HAProxy 3.0 never closes or redispatches it.
-- A refused probe takes long to fail, because HAProxy retries it three times at one-second intervals
-- (CONN_RETRIES in hlua.c). Probes therefore run as background tasks, and all queued connections share their results.
--
-- single: if "single", also wait while more than one server is marked up. After a reload, all servers are marked up until their first
-- check, and a connection for the primary must not reach a replica.
-- otherwise: a backend with one active server to use while no server in the first backend is up, or "none".
-- After `seconds`, the connection is released even if no server is available.

local LOOKS = { 5, 5, 10, 20 }        -- milliseconds between the first polls
local INTERVAL = 50                   -- milliseconds between later polls
local EVERY = 0.1                     -- seconds between probes of a server, and for which a success is valid
local AT_ONCE = 40                    -- maximum number of concurrent probes per server

local PROBE_TIMEOUT = 5               -- seconds to wait for the response to a probe
-- A StartupMessage (PostgreSQL manual, "Message Formats"). pg_hba.conf makes the server ask this nonexistent user for a password,
-- and the server logs nothing if the client then disconnects.
local PARAMETERS = "user\0holdfast_probe\0database\0template0\0\0"
local REQUEST = string.pack(">I4I4", 8 + #PARAMETERS, 3 << 16) .. PARAMETERS
-- The SQLSTATE field with which a server that is starting, shutting down or recovering from a crash rejects a login.
local CANNOT_CONNECT_NOW = "\0C57P03\0"

local trials = {}  -- probes by address: last start time, last success time and number in progress

local function now()
  local time = core.now()
  return time.sec + time.usec / 1e6
end

-- On a busy host, HAProxy 2.6 can miss the end of a short sleep and resume only when inspect-delay expires. With ten runnable processes
-- per core, 17 of 88 new connections hung. Yielding first and sleeping longer reduced this to 1 of 492.
local oversleeps
local function rest(look)
  if oversleeps == nil then
    oversleeps = core.get_info()["Version"]:find("^2%.") ~= nil
  end
  if oversleeps then
    core.yield()
  end
  core.msleep(not oversleeps and LOOKS[look] or INTERVAL)
end

local function try(trial, address, port)
  local socket = core.tcp()
  socket:settimeout(PROBE_TIMEOUT)
  local header = socket:connect(address, port) and socket:send(REQUEST) and socket:receive(5)
  -- Unread data would make close() reset the connection, which the server logs.
  local body = header and socket:receive(string.unpack(">I4", header, 2) - 4)
  socket:close()
  trial.running = trial.running - 1
  if body and not body:find(CANNOT_CONNECT_NOW, 1, true) then
    trial.succeeded = now()
  end
end

local function answers(server)
  local where = server:get_addr()
  local trial = trials[where] or { began = 0, succeeded = 0, running = 0 }
  trials[where] = trial
  local time = now()
  if time - trial.succeeded < EVERY then
    return true
  end
  if time - trial.began >= EVERY and trial.running < AT_ONCE then
    local address, port = where:match("^(.*):(%d+)$")
    trial.began, trial.running = time, trial.running + 1
    -- HAProxy 2.6 cannot pass arguments to a task.
    core.register_task(function() try(trial, address, tonumber(port)) end)
  end
  return false
end

-- Return the reachable server with the fewest connections (or nil), and the number of servers that are marked up.
local function choose(backend, single)
  local up, best = {}, nil
  for name, server in pairs(core.backends[backend].servers) do
    local stats = server:get_stats()
    if stats["status"]:find("^UP") then
      up[#up + 1] = { name = name, server = server, now = stats["scur"], ever = stats["stot"] }
    end
  end
  if single and #up > 1 then
    return nil, #up
  end
  for _, each in ipairs(up) do
    if answers(each.server)
        and (not best or each.now < best.now or each.now == best.now and each.ever < best.ever) then
      best = each
    end
  end
  return best and best.name, #up
end

core.register_action("hold", { "tcp-req" }, function(txn, backend, seconds, single, otherwise)
  local deadline, look = now() + tonumber(seconds), 0
  while true do
    local name, up = choose(backend, single == "single")
    if up == 0 and core.backends[otherwise] then
      name = choose(otherwise, true)
    end
    if name then
      txn:set_var("txn.member", name)
    end
    if name or now() >= deadline then
      return
    end
    look = look + 1
    rest(look)
  end
end, 4)
