<?php
// Increments a counter for each line of its input, retrying until that succeeds, and prints the value:
// `php redis_failover.php MODE PORT...`. Ends with 3 if the extension is not installed.
if (!extension_loaded('redis')) exit(3);

function connect(string $mode, array $ports) {
    if ($mode === 'cluster') return new RedisCluster(null, array_map(fn($port) => "127.0.0.1:$port", $ports), 1, 20);
    // The extension leaves it to the program to ask the sentinels.
    foreach ($ports as $port) {
        try {
            [$host, $master] = (new RedisSentinel('127.0.0.1', (int) $port))->getMasterAddrByName('shop');
            $redis = new Redis();
            $redis->connect($host, (int) $master);
            return $redis;
        } catch (RedisException) {
        }
    }
    throw new RedisException('no master');
}

$redis = null;
while (($key = fgets(STDIN)) !== false) {
    for ($value = false; $value === false; usleep($value === false ? 50000 : 0)) {
        try {
            $redis ??= connect($argv[1], array_slice($argv, 2));
            $value = $redis->incr(trim($key));
        } catch (RedisException | RedisClusterException) {
            $redis = null;
        }
    }
    echo "$value\n";
}
