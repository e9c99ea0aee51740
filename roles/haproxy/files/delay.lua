-- SPDX-License-Identifier: Apache-2.0
-- Stop routing to a replica that has not replayed what the primary had written HOLDFAST_MAX_DELAY seconds ago.
--
-- Patroni limits the lag only in bytes. The time of the last replayed transaction is no measure either, because it also ages while the
-- primary is idle. So this task compares the WAL positions that the health checks report.

local LIMIT = tonumber(os.getenv("HOLDFAST_MAX_DELAY"))
local PAGE = 8192

local samples = {}  -- positions of the primary with their times, oldest first
local source        -- the primary that they came from
local drained = {}  -- servers that this task has drained; an operator's own choice is left alone

local function position(server)
  return tonumber(tostring(server:get_stats()["last_chk"]):match("position (%d+)"))
end

-- Return the position that every replica must have reached by now, or nil if there is none.
local function required(now)
  local primary, written
  for name, server in pairs(core.backends["read_write_members"].servers) do
    local found = position(server)
    if found then
      primary, written = name, found
    end
  end
  -- After a failover or a restore, old positions may never be reached.
  if written and (primary ~= source or #samples > 0 and written < samples[#samples].position) then
    samples, source = {}, primary
  end
  -- WAL that is flushed up to a page boundary can end inside a record, which cannot be replayed yet.
  if written and written % PAGE ~= 0 then
    samples[#samples + 1] = { time = now, position = written }
  end
  while samples[2] and now - samples[2].time > LIMIT do
    table.remove(samples, 1)
  end
  return samples[1] and now - samples[1].time > LIMIT and samples[1].position or nil
end

local function route(key, server, minimum)
  local replayed, status = position(server), server:get_stats()["status"]
  local late = minimum and replayed and replayed < minimum
  if late and status:find("^UP") then
    core.Warning(key .. " is more than " .. LIMIT .. " s behind the primary")
    drained[key] = true
    server:set_drain()
    -- Pooled connections would otherwise keep reading from it.
    server:shut_sess()
  elseif drained[key] and not late then
    drained[key] = nil
    if not status:find("^MAINT") then
      server:set_ready()
    end
  end
end

core.register_task(function()
  -- After a reload the old process runs no checks, so its positions would only seem to fall behind.
  while tonumber(core.get_info()["Stopping"]) ~= 1 do
    local minimum = required(core.now().sec)
    for _, backend in ipairs({ "read_only_members", "synchronous_members" }) do
      for name, server in pairs(core.backends[backend].servers) do
        route(backend .. "/" .. name, server, minimum)
      end
    end
    core.sleep(1)
  end
end)
