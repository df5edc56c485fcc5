-- The fence of one bucket. A script runs atomically, so nothing can happen between its comparison and its write.
-- KEYS: the bucket's state, and its stream of staged files. ARGV: the token, and for a write the file's last event and its description.
local token, stored = ARGV[1], redis.call('HGET', KEYS[1], 'token')

-- Tokens are text of a fixed width. Never apply tonumber to them: doubles round neighbouring tokens to the same number.
if #ARGV == 1 then
  if stored and token < stored then
    return redis.error_reply('FENCED the bucket has a newer owner')
  end
  redis.call('HSET', KEYS[1], 'token', token)
else
  if token ~= stored then
    return redis.error_reply('FENCED the bucket is not claimed with this token')
  end
  redis.call('XADD', KEYS[2], ARGV[2], 'file', ARGV[3])
  redis.call('HSET', KEYS[1], 'offset', ARGV[2])
end
return redis.call('HGET', KEYS[1], 'offset') or '0-0'
