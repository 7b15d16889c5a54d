/**
 * Generates commands, scripts and transactions on the key `k`, whose replies are the same in all releases of Redis
 * from 7.0 on. So they avoid the current time, random members, and floats whose digits depend on the release.
 */
import fc from 'fast-check';

export type Command = readonly string[];

const oneOf = (words: string): fc.Arbitrary<string> => fc.constantFrom(...words.split('|'));
const mostly = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ weight: 6, arbitrary: usual }, { weight: 1, arbitrary: rare });

/** Replaces each `<name>` by a value of that generator. */
function filled(template: string, holes: Readonly<Record<string, fc.Arbitrary<string>>>): fc.Arbitrary<string> {
  const parts = template.split(/<(\w+)>/).map((part, index) => {
    const arbitrary = index % 2 === 0 ? fc.constant(part) : holes[part];
    if (arbitrary === undefined) throw new Error(`no generator for <${part}>`);
    return arbitrary;
  });
  return fc.tuple(...parts).map((texts) => texts.join(''));
}

const anyFilled = (templates: readonly string[], holes: Parameters<typeof filled>[1]) =>
  fc.oneof(...templates.map((template) => filled(template, holes)));

const WORDS = {
  text: oneOf('a|b|c|10|-3|1.5'),
  name: oneOf('a|b|c'),
  index: mostly(oneOf('0|1|2|-1|-2|5'), oneOf('x|1.5|-7')),
  place: oneOf('0|1|-1|-2|-7'),
  count: mostly(oneOf('0|1|2|5'), oneOf('-1|x')),
  step: mostly(oneOf('0|1|-4|4294967296'), oneOf('9223372036854775808|1.5|x')),
  score: mostly(oneOf('0|1|2|-1.5|0.25'), oneOf('inf|-inf|nan|x')),
  bound: mostly(oneOf('0|1|(1|2|-inf|+inf'), oneOf('x|(x')),
  at: mostly(oneOf('4102444800|4102444900|1'), oneOf('0|-1|x|9223372036854775807|-9223372036854775808')),
  past: oneOf('0|-1|-9223372036854775|-9223372036854776|-9223372036854775808|9223372036854775807'),
  when: oneOf('|||NX|XX|GT|LT|XX GT|NX GT'),
  set: oneOf('||NX|XX|GET|KEEPTTL|NX GET|XX GET|NX XX'),
  add: oneOf('|||NX|XX|GT|LT|CH|INCR|XX CH|GT CH|NX INCR|NX GT'),
  end: oneOf('LEFT|RIGHT'),
  scores: oneOf('|WITHSCORES'),
};

const ON_ANY_TYPE = `DEL k | DEL k k | UNLINK k | EXISTS k k | TYPE k | EXPIREAT k <at> <when> | EXPIRE k <past> <when> |
    PERSIST k | EXPIRETIME k | MGET k k | PING | PING <text> | ECHO <text> | GET k | LLEN k | GET |
    NOSUCH k`;
const BY_TYPE = [
  `SET k <text> <set> | SET k <text> EXAT 4102444900 | SETNX k <text> | MSET k <text> k <text> |
    MSETNX k <text> | GETSET k <text> | GETDEL k | GETEX k PERSIST | GETEX k EXAT 4102444800 |
    APPEND k <text> | STRLEN k | INCR k | INCRBY k <step> | DECRBY k <step> | INCRBYFLOAT k 0.25 |
    SETRANGE k <count> <text> | GETRANGE k <count> <index> | SETBIT k <count> 1 | GETBIT k <count> |
    BITCOUNT k | BITCOUNT k 0 <place> | BITPOS k 1 0 <place> | BITFIELD k INCRBY u8 0 200`,
  `HSET k <name> <text> | HSET k <name> <text> <name> <text> | HSETNX k <name> <text> | HGET k <name> |
    HMGET k <name> <name> <name> | HDEL k <name> | HINCRBY k <name> <step> | HINCRBYFLOAT k <name> 0.5 |
    HLEN k | HEXISTS k <name> | HSTRLEN k <name> | HGETALL k | HKEYS k | HVALS k`,
  `RPUSH k <text> <text> | LPUSH k <text> | LPUSHX k <text> | LPOP k | RPOP k <count> |
    LRANGE k <index> <index> | LINDEX k <place> | LSET k <index> <text> | LTRIM k <index> <index> |
    LREM k <index> <text> | LINSERT k BEFORE <text> <text> | LPOS k <text> | LPOS k <text> COUNT <count> |
    LMOVE k k <end> <end> | LMPOP 1 k <end>`,
  `SADD k <name> | SADD k <name> <name> | SREM k <name> | SCARD k | SISMEMBER k <name> |
    SMISMEMBER k <name> <name> | SORT_RO k ALPHA | SMEMBERS k | SUNION k k | SDIFF k k`,
  `ZADD k <add> <score> <name> | ZADD k <score> <name> <score> <name> | ZINCRBY k <score> <name> |
    ZSCORE k <name> | ZMSCORE k <name> <name> | ZREM k <name> | ZCARD k | ZRANK k <name> |
    ZCOUNT k <bound> <bound> | ZRANGE k <index> <index> <scores> |
    ZRANGEBYSCORE k <bound> <bound> <scores> | ZREMRANGEBYSCORE k <bound> <bound> |
    ZREMRANGEBYRANK k <index> <index> | ZPOPMIN k | ZPOPMAX k <count> | ZMPOP 1 k MIN`,
];

/** Their replies have no order. */
const isUnordered = ([name = '']: Command): boolean => /^(?:HGETALL|HKEYS|HVALS|SMEMBERS|SUNION)$/.test(name);

const commandsOf = (templates: string): fc.Arbitrary<Command> =>
  anyFilled(templates.split(/\s*\|\s*/), WORDS).map((line) => line.split(' ').filter((word) => word !== ''));

/** Lua that describes values with their types, and errors by their codes. */
const SHOW = `local function show(value, isUnordered)
  if type(value) == 'number' then return ('number %.17g'):format(value) end
  if type(value) ~= 'table' then return type(value) .. ' ' .. tostring(value) end
  if value.err then return 'error ' .. value.err:match('%S*') end
  local items = {}
  for name, item in pairs(value) do
    items[#items + 1] = (isUnordered and type(name) == 'number' and '' or name) .. '=' .. show(item)
  end
  table.sort(items)
  return '{' .. table.concat(items, ', ') .. '}'
end
local function tried(isDone, ...) return isDone and show({...}) or 'failed with a ' .. type((...)) end
local seen = {}
`;

const luaArgs = (command: Command): string =>
  command.map((word) => (word === 'k' ? 'KEYS[1]' : /^-?[\d.]{1,10}$/.test(word) ? word : `'${word}'`)).join(', ');

const VALUES = {
  number: oneOf(
    '0|1|-1|3.99|-3.99|255|-129|65536|2^31|-2^31-1|2^32+5|1700000000000|-1700000000000|2^53|-2^53|2^62|"12"',
  ),
  small: oneOf('0|1|2|7|100|-5|2.5|2^31-1'),
  string: oneOf("''|'mine'|'MINE text'|'-MINE text'|'mine in words'|'12'"),
  integer: oneOf('b|B|h|H|i|I|l|L|T|i3|I3|i5|I6|i7|i8|I8|d'),
  order: oneOf('|<|>|!|>!4|!2 '),
  format: oneOf('%d|%5d|%-18d|%018d|%+d|%x|%X|%o|%u|%.3f|%g|%s|%i'),
};

const EXPRESSIONS = [
  "struct.pack('<order><integer>', <number>):byte(1, -1)",
  "struct.pack('<order>b<integer>sxc2<integer>', 1, <number>, <string>, <string>, <number>):byte(1, -1)",
  "struct.unpack('<order><integer><integer>', struct.pack('>dli8', <number>, <number>, <number>), <small>)",
  "struct.unpack('Bc0s', struct.pack('Bc0s', 2, <string>, <string>))",
  "struct.size('<order>b<integer>c3<integer>')",
  "string.format('<format>', <number>)",
  'tostring(<number>), tonumber(<string>), tonumber(<string>, 36)',
  "tonumber('ffffffffff', 16), tonumber('-ff', 16), tonumber(('%d'):format(<number>), 11)",
  'cmsgpack.pack(<number>, {<number>, <string>}):byte(1, -1)',
  'cmsgpack.unpack(cmsgpack.pack(<number>, {a = <number>}))',
  'cjson.encode({<number>, <string>}), cjson.decode(cjson.encode({a = <number>}))',
  'bit.tobit(<number>), bit.tohex(<number>), bit.lshift(<number>, <small>), bit.bxor(<number>, <number>)',
  'math.randomseed(<number>), math.random(), math.random(1000), math.random(5, <small>)',
  'math.floor(<number>), math.fmod(<number>, 7), <number> % 1000',
  "('abcdef'):sub(<number>, <number>), ('abcdef'):byte(<small>)",
  "('abcdef'):find('c', <number>)",
  'redis.sha1hex(<string>), redis.sha1hex(<number>)',
  'redis.status_reply(<string>), redis.status_reply(<number>), redis.error_reply(<string>), redis.error_reply()',
  "redis.pcall('GET', {}), redis.pcall('SET', KEYS[1], true), redis.pcall(), redis.pcall('TIME', 1)",
  "redis.call('GET', nil)",
  'redis.setresp(<small>)',
  'error({err = <string>})',
  '#KEYS, #ARGV, ARGV[1], ARGV[2], ARGV[3]',
  'undefined',
  "xpcall(function() redis.call('INCRBY', KEYS[1], 'x') end, function(problem) return problem end)",
  "cjson.decode('[9007199254740993, 1e300, -4294967297]'), cjson.encode(<number>)",
  "string.format('%d|%5.2s|%q|%%|%x', -0.5, <number>, <string>, <number>)",
  'redis.log(redis.LOG_DEBUG, <string>), redis.replicate_commands(), redis.set_repl(redis.REPL_ALL)',
  'unpack({1, 2, 3}, <small>, 3)',
  'math.ldexp(1, <small>), math.modf(<number>)',
  "table.concat({<number>, <number>}, ' '), <number> .. ''",
];

const REPLIES = [
  '<number>',
  '<string>',
  'true',
  'false',
  'nil',
  '{1, true, false, {<string>, {}}, tostring, nil, 2}',
  '{ok = <string>}',
  "{ok = 'two\\r\\nlines'}",
  '{err = "MINE text", ok = "no"}',
  '{1, {err = "MINE text"}, {ok = 1}}',
  'redis.error_reply(<string>)',
  'redis.status_reply(<string>)',
  '{double = <small>}',
  '{double = -1/0}',
  "{big_number = '123456789012345678901234567890'}",
  "{verbatim_string = {format = 'md', string = <string>}}",
  '{map = {[<string>] = {true, false}}}',
  '{set = {[<small>] = false}}',
  'setmetatable({1}, {__index = function() return "inherited" end})',
  'error(<string>)',
  'error(<string>, 0)',
  'error(redis.error_reply(<string>))',
  'assert(false, <string>)',
];

const SHEBANGS = oneOf(
  '#!lua\n|#!lua flags=\n|#!lua flags=no-writes\n|#!lua flags=allow-oom,no-writes\n|#!lua flags=allow-stale\n|#!lua flags=other\n|#!lua name=a\n|#!other\n',
);

function scriptsWith(command: fc.Arbitrary<Command>): fc.Arbitrary<Command> {
  const statement = fc.oneof(
    command.map((one) => `show(redis.pcall(${luaArgs(one)}), ${isUnordered(one)})`),
    command.map((one) => `show(redis.call(${luaArgs(one)}), ${isUnordered(one)})`),
    command.filter((one) => !isUnordered(one)).map((one) => `tried(pcall(redis.call, ${luaArgs(one)}))`),
    anyFilled(EXPRESSIONS, VALUES).map((expression) => `tried(pcall(function() return ${expression} end))`),
  );
  const body = fc
    .array(statement, { minLength: 1, maxLength: 5 })
    .map((all) => `${SHOW}${all.map((one) => `seen[#seen + 1] = ${one}\n`).join('')}return seen`);
  const reply = fc.oneof(
    anyFilled(REPLIES, VALUES),
    command.filter((one) => !isUnordered(one)).map((one) => `redis.pcall(${luaArgs(one)})`),
  );
  return fc
    .tuple(
      mostly(fc.constant('EVAL'), fc.constant('EVAL_RO')),
      mostly(fc.constant(''), SHEBANGS),
      oneOf('|redis.setresp(3) '),
      fc.oneof(
        body,
        reply.map((value) => `return ${value}`),
      ),
    )
    .map(([name, ...parts]) => [name, parts.join(''), '1', 'k', 'argument']);
}

/** A command, and which of two connections sends it. */
export type Sent = readonly [connection: 0 | 1, command: Command];

/** Most commands of a conversation are for one type, so that they find a value to work on. */
function conversationsOf(steps: (command: fc.Arbitrary<Command>) => fc.Arbitrary<readonly Sent[]>) {
  const byType = BY_TYPE.map((templates) => {
    const command = fc.oneof({ weight: 3, arbitrary: commandsOf(templates) }, commandsOf(ON_ANY_TYPE));
    return fc.array(steps(command), { minLength: 4, maxLength: 8 }).map((all) => all.flat());
  });
  return fc.oneof(...byType);
}

export const SCRIPTS = conversationsOf((command) => scriptsWith(command).map((script) => [[0, script]]));

export const TRANSACTIONS = conversationsOf((any) => {
  const command = mostly(
    any.filter((one) => !isUnordered(one)),
    scriptsWith(any),
  );
  const some = (arbitrary: fc.Arbitrary<Command>) => fc.array(arbitrary, { maxLength: 3 });
  const control = commandsOf('MULTI|UNWATCH|EXEC now');
  return fc
    .tuple(
      commandsOf('WATCH k|WATCH k|WATCH k k|UNWATCH'),
      fc.array(fc.tuple(fc.constantFrom<0 | 1>(0, 1), command), { maxLength: 2 }),
      some(fc.oneof({ weight: 20, arbitrary: command }, control)),
      mostly(commandsOf('EXEC'), commandsOf('DISCARD')),
    )
    .map(([watch, between, queued, end]): readonly Sent[] => [
      [0, watch],
      ...between,
      ...[['MULTI'], ...queued, end].map((one): Sent => [0, one]),
    ]);
});

/** Describes the value of the key, and its expiry. */
export const INSPECT: Command = [
  'EVAL',
  `${SHOW}local read = {none = {'GET'}, string = {'GET'}, hash = {'HGETALL'}, set = {'SMEMBERS'},
    list = {'LRANGE', 0, -1}, zset = {'ZRANGE', 0, -1, 'WITHSCORES'}}
  local command = read[redis.call('TYPE', KEYS[1]).ok]
  redis.setresp(3)
  return {show(redis.call(command[1], KEYS[1], unpack(command, 2))), redis.call('EXPIRETIME', KEYS[1])}`,
  '1',
  'k',
];
