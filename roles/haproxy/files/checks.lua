-- SPDX-License-Identifier: Apache-2.0
-- Suspend the health checks whose result is already known. Each one costs HAProxy and Patroni a full TLS handshake.
--
-- While the primary passes its check, it is not a replica, and a member that passes the replica check is not the primary.
-- All checks resume at the primary's first failed check, which is before HAProxy marks it down.

local INTERVAL = 100  -- milliseconds between two readings of the primary's state
local READINGS = 10   -- readings after which the other members are read again

local suspended = {}  -- only servers that this task has suspended; an operator's own choice is left alone

-- The status is "UP 1/2" after a failed check, and a server starts as up before its first check.
local function passes(server)
  local stats = server:get_stats()
  return stats["status"] == "UP" and tostring(stats["check_status"]):find("L7OK") ~= nil
end

local function set(backend, name, redundant)
  local key, server = backend .. "/" .. name, core.backends[backend].servers[name]
  if redundant and server:get_stats()["status"] == "DOWN" then
    suspended[key] = server
    server:check_disable()
  elseif suspended[key] then
    suspended[key] = nil
    server:check_enable()
  end
end

local function update()
  local members, primary = core.backends["read_write_members"].servers, nil
  for name, server in pairs(members) do
    primary = passes(server) and name or primary
  end
  for name in pairs(members) do
    set("read_write_members", name, primary and passes(core.backends["read_only_members"].servers[name]))
    set("read_only_members", name, name == primary)
    set("synchronous_members", name, name == primary)
  end
  return primary and members[primary]
end

core.register_task(function()
  local _, problem = pcall(function()
    while true do
      local primary = update()
      for _ = 1, READINGS do
        core.msleep(INTERVAL)
        if primary and not passes(primary) then
          break
        end
      end
    end
  end)
  -- Suspended checks would otherwise never find a new primary.
  for _, server in pairs(suspended) do
    server:check_enable()
  end
  core.Warning("checks.lua has stopped, and all health checks have resumed: " .. tostring(problem))
end)
