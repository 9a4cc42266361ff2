-- Batches of 100 puts to the keys of put.lua. All requests are made before the clock starts.
local requests = {}
local i = 0
init = function()
  local value = '{"name":"John","age":30,"pad":"' .. string.rep("x", 60) .. '"}'
  for batch = 0, 999 do
    local members = {}
    for k = 1, 100 do
      members[k] = '"user:' .. ((batch * 100 + k) * 7919 % 100000) .. '":' .. value
    end
    local body = "{" .. table.concat(members, ",") .. "}"
    requests[batch] = wrk.format("POST", "/api/v1/kv/batch", { ["Content-Type"] = "application/json" }, body)
  end
end
request = function()
  i = i + 1
  return requests[i % 1000]
end
