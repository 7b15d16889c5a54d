import { beforeEach, describe, expect, it } from 'vitest';
import { TestKey } from '../../../../test/support/redis-key.ts';

let key: TestKey;
beforeEach(() => {
  key = new TestKey();
});

const run = (script: string, ...args: readonly string[]): unknown => key.apply('EVAL', [script, 'k', ...args]);

describe('a script', () => {
  /** The replies of Redis 7.4. */
  it.each([
    ['return 3.9', 3],
    ['return -3.9', -3],
    ['return {1, "a", {true, false}, nil, 5}', [1, 'a', [1, null]]],
    ['return {ok = "FINE"}', 'FINE'],
    ['return redis.error_reply("MINE no")', 'MINE no'],
    ['return tostring(3.0) .. tostring(7 / 2) .. tostring(1e15)', '33.51e+15'],
    ['return table.getn({1, 2}) + math.mod(7, 4) + loadstring("return 1")()', 6],
    ['return string.gsub("hello", "l", "L")', 'heLLo'],
    ['return unpack({7, 8})', 7],
    ['math.randomseed(7) math.random() return math.random(1e9)', 682_035_231],
    ['math.randomseed(-5.5) math.random() return math.random(1e9)', 226_949_660],
    ['math.randomseed(1700000000123) math.random() return math.random(1e9)', 645_602_940],
    ['return string.format("%d%% %s %i", 1700000000000.9, 2^40, -2^40)', '1700000000000% 1099511627776 -1099511627776'],
    [
      'return ("%015d|%-12d|%+12d|%.12d|%d"):format(-2^32, 2^32, 2^32, "4294967296", -3.9)',
      '-00004294967296|4294967296  | +4294967296|004294967296|-3',
    ],
    [
      'return string.format("%x %#X %o %u %x", 2^40, 2^33 + 255, 2^35, 2^40, -1)',
      '10000000000 0X2000000FF 400000000000 1099511627776 ffffffffffffffff',
    ],
    [
      'return {tonumber("0xffffffffff", 16), tonumber("zzzzzzzz", 36), tonumber("4294967295")}',
      [2 ** 40 - 1, 36 ** 8 - 1, 2 ** 32 - 1],
    ],
    ['return redis.sha1hex("abc")', 'a9993e364706816aba3e25717850c26c9cd0d89d'],
    ['return cjson.encode({a = {1, 2.5}}) .. cjson.decode("[7]")[1]', '{"a":[1,2.5]}7'],
    ['return #cmsgpack.pack({1, "x"}) + #struct.pack(">I2", 1) + bit.band(12, 10)', 14],
    ['return redis.call("TYPE", KEYS[1]).ok', 'none'],
    ['return {redis.call("GET", KEYS[1]) == false, KEYS[1], ARGV[1]}', [1, 'k', 'x']],
    ['return redis.call("TIME")[1]', '1700000000'],
    ['return {redis.call("PING"), redis.call("ECHO", 1), redis.call("EXISTS", KEYS[1], KEYS[1])}', ['PONG', '1', 0]],
    ['return {struct.unpack(">l", struct.pack(">i8", -2^40))}', [-(2 ** 40), 9]],
    ['return redis.error_reply("no")', 'ERR no'],
    ['return redis.pcall("GET", {}).err', 'ERR Lua redis lib command arguments must be strings or integers'],
    ['redis.setresp(3) return type(redis.call("GET", KEYS[1]))', 'nil'],
    ['return setmetatable({}, {__index = function() error("x") end})', []],
    ['redis.call("SET", KEYS[1], 1.7e15) return redis.call("GET", KEYS[1])', '1700000000000000'],
    ['redis.call("SET", KEYS[1], 1 / 3) return redis.call("GET", KEYS[1])', '0.3333333333333333'],
    ['local ok, text = pcall(redis.call, "INCR", "other") return ok', null],
    ['return cjson.decode("null")', null],
    ['return cjson.decode("[1,null,[null]]")', [1, null, [null]]],
    ['return {double = 1.5}', 1.5],
    ['return {map = {a = false}}', { a: null }],
    ['redis.setresp(3) return redis.call("GET", KEYS[1])', null],
    ['return {ok = "a\\r\\n+b"}', 'a  +b'],
  ])('%s', (script, reply) => {
    expect(run(script, 'x')).toEqual(reply);
  });

  const suffix = /script: [0-9a-f]{40}, on @user_script:\d+\.$/;
  it.each([
    ['return )', /^ERR Error compiling script \(new function\): user_script:1: unexpected symbol near '\)'$/],
    ['\n\nerror("boom")', /^ERR user_script:3: boom script: [0-9a-f]{40}, on @user_script:3\.$/],
    ['return other', /nonexistent global variable 'other'/],
    ['other = 1', /Attempt to modify a readonly table/],
    ['return os.time()', suffix],
    ['error(redis.error_reply("MINE no"))', /^MINE no script/],
    ['redis.call("GET", {})', /^ERR Lua redis lib command arguments must be strings or integers/],
    ['redis.call("GET")', /^ERR Wrong number of args/],
    ['redis.call("XADD", KEYS[1])', /^ERR scripts cannot call XADD here/],
    ['redis.call("GET", "other")', /^ERR scripts can only access the one key that they declare, not 'other'/],
    ['#!lua flags=no-writes\nredis.call("SET", KEYS[1], 1)', /^ERR Write commands are not allowed/],
    ['#!python\nreturn 1', /^ERR Unexpected engine/],
    ['local t = {} for i = 1, 101 do t = {t} end return t', /^ERR reached lua stack limit/],
    ['local t = {} for i = 1, 500 do t = {t} end return t', /^ERR reached lua stack limit/],
    ['local t = {} t[1] = t return t', /^ERR reached lua stack limit/],
    ['local t = {} t.map = {a = t} return t', /^ERR reached lua stack limit/],
    ['struct.pack(">i9", 1)', /^ERR user_script:1: struct supports integers of at most 8 bytes/],
    ['#!lua flags=no-such\nreturn 1', /^ERR Unexpected flag in script shebang: no-such$/],
    ['\nlocal reply = redis.call("INCRBY", KEYS[1], "x")\n', /^ERR value is not an integer .*@user_script:2\.$/],
  ])('fails: %j', (script, problem) => {
    expect(run(script)).toMatch(problem);
    expect(key.entry).toBeUndefined();
  });

  it('changes its key, and keeps what it has changed before an error, as in Redis', () => {
    expect(run('redis.call("RPUSH", KEYS[1], 1, 2) return redis.call("LPOP", KEYS[1])')).toBe('1');
    expect(run('redis.call("RPUSH", KEYS[1], 3) redis.call("INCR", KEYS[1])')).toMatch(/^WRONGTYPE /);
    expect(key.run('LRANGE 0 -1')).toEqual(['2', '3']);
    expect(key.apply('EVAL_RO', ['return redis.call("LLEN", KEYS[1])', 'k'])).toBe(2);
    expect(key.apply('EVAL_RO', ['return redis.call("DEL", KEYS[1])', 'k'])).toMatch(/^ERR Write commands/);
  });

  it('draws other members with each call', () => {
    key.run('SADD a b c d e f g h');
    const drawn = run('local t = {} for i = 1, 20 do t[i] = redis.call("SRANDMEMBER", KEYS[1]) end return t');
    expect(new Set(drawn as string[]).size).toBeGreaterThan(1);
  });

  it('draws other numbers in each run, unless it sets a seed', () => {
    const draws = (script: string): number => {
      const results = Array.from({ length: 100 }, (_, index) => {
        key.seed = index / 2 ** 32;
        return run(script);
      });
      return new Set(results).size;
    };
    expect(draws('return math.random(1e9)')).toBe(100);
    expect(draws('math.randomseed(7) return math.random(1e9)')).toBe(1);
  });

  it('sees a later time than the script before it, and the same time while it runs', () => {
    const script = 'local a, b = redis.call("TIME"), redis.call("TIME") return {a[1] * 1e6 + a[2], b[2] - a[2]}';
    const [first = 0] = run(script) as number[];
    expect([run(script), run(script)]).toEqual([
      [first + 1, 0],
      [first + 2, 0],
    ]);
    key.nowMs -= 60_000;
    expect(run(script)).toEqual([key.nowMs * 1000, 0]);
  });

  it('has the same result whatever has run before', () => {
    const seed = 'return {tostring({}), tostring(math.random()), tostring(os.clock())}';
    const first = run(seed);
    run('local t = {} for i = 1, 1000 do t[i] = tostring(i) .. math.random() end return #t');
    run('while true do end');
    expect(run(seed)).toEqual(first);
  });
});

describe('a script finishes that was near the step limit of release 0.5.0:', () => {
  let nowMs = 1_750_000_000_000;

  it.each([
    ['math.random()', 270_000],
    ['math.random(5, i + 5)', 200_000],
    ['struct.unpack(">I2", struct.pack(">I2", i))', 18_000],
    ['struct.pack(">I4d", 2^31 + i, 1.7e12)', 25_000],
    ['struct.pack("BBBBBBBB", 1, 2, 3, 4, 5, 6, 7, 8)', 21_000],
    ['pcall(math.abs, 1)', 100_000],
    ['tonumber("fffffffe", 16)', 80_000],
    ['reply[i] = i', 71_000],
    ['reply[i] = false', 66_000],
  ])('%s, %i times', (statement, times) => {
    nowMs += 2000;
    key.nowMs = nowMs;
    expect(run(`local reply = {} for i = 1, ${times} do ${statement} end return reply`)).toBeInstanceOf(Array);
  });
});

describe('a script is stopped, and changes nothing, if it', () => {
  // The budget for long scripts refills over time.
  let nowMs = Date.now();
  beforeEach(() => {
    nowMs += 2000;
    key.nowMs = nowMs;
  });

  it.each([
    ['has no end', 'while true do end'],
    ['catches all errors', 'while true do pcall(function() while true do end end) end'],
    ['makes no end of coroutines', 'while true do coroutine.wrap(function() coroutine.yield() end)() end'],
    ['asks for a gigabyte', 'return #string.rep("x", 1024 * 1024 * 1024)'],
    ['doubles a string', 'local s = "xxxxxxxx" for i = 1, 40 do s = s .. s end return #s'],
    ['fills a table', 'local t = {} for i = 1, 1e9 do t[i] = i end'],
    ['calls itself', 'local function f() return 1 + f() end return f()'],
    ['nests a text', 'return cjson.decode(string.rep("[", 100000))'],
    [
      'nests callbacks',
      'local function f(n) return n == 0 and 0 or (("a"):gsub("a", function() return f(n - 1) end)) end return f(50)',
    ],
    ['matches for hours', 'return string.find(string.rep("a", 200), string.rep("a-", 100) .. "b")'],
    ['moves a long list', 'local t = {} for i = 1, 1e6 do table.insert(t, 1, i) end'],
    ['calls a command for ever', 'while true do redis.call("SET", KEYS[1], "x") end'],
    ['reads for ever', 'redis.call("SETRANGE", KEYS[1], 999, "x") while true do redis.call("GET", KEYS[1]) end'],
  ])('%s', (_, script) => {
    key.run('SET before');
    expect(run(script)).toMatch(/^ERR (?:the script was stopped at|user_script:1: stack overflow|not enough memory)/);
    expect(key.run('GET')).toBe('before');
  });

  const LONG = 'x'.repeat(500_000);
  const NUMBERS = Array.from({ length: 20_000 }, (_, index) => String(index));
  it.each([
    ['counts the bits of a long string', ['SET', LONG], 'for i = 1, 50 do redis.call("BITCOUNT", KEYS[1]) end'],
    ['searches the bits of a long string', ['SET', LONG], 'for i = 1, 50 do redis.call("BITPOS", KEYS[1], 1) end'],
    ['sorts a long list', ['RPUSH', ...NUMBERS], 'for i = 1, 20 do redis.call("SORT", KEYS[1], "LIMIT", 0, 1) end'],
    ['asks for many members', ['SADD', ''], 'for i = 1, 3 do redis.call("SRANDMEMBER", KEYS[1], -320000) end'],
    [
      'asks for a long field very often',
      ['HSET', 'f', LONG],
      'local t = {} for i = 1, 2000 do t[i] = "f" end redis.call("HMGET", KEYS[1], unpack(t))',
    ],
  ])('%s', (_, [name = '', ...args], script) => {
    key.apply(name, args);
    expect(run(script)).toMatch(/^ERR the script was stopped at its step limit/);
  });

  it('comes with others like it', () => {
    expect([run('while true do end'), run('while true do end')]).toEqual([
      expect.stringMatching(/^ERR the script was stopped at its step limit/),
      expect.stringMatching(/^TRYAGAIN the script was stopped/),
    ]);
    expect(run('return redis.call("INCR", KEYS[1])')).toBe(1);
  });
});
