# Increments a counter for each line of its input, retrying until that succeeds, and prints the value:
# `ruby redis_failover.rb sentinel PORT...`. Ends with 3 if the library is not installed.
begin
  require 'redis'
rescue LoadError
  exit 3
end

_, *ports = ARGV
nodes = ports.map { |port| { host: '127.0.0.1', port: port.to_i } }
redis = Redis.new(url: 'redis://shop', sentinels: nodes, role: :master)
$stdout.sync = true
$stdin.each_line do |key|
  puts redis.incr(key.chomp)
rescue Redis::BaseError
  sleep 0.05
  retry
end
