// Logs of each format: the requests in them, ignored lines, and rejected files.

import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { parse } from "tidegate-schema";
import { streamWithLog } from "../../src/files/replayed-logs.ts";
import { parseInstant } from "../../src/logs/parse-instant.ts";
import { type LogFields, readLog } from "../../src/logs/read-log.ts";

const COMBINED = `192.0.2.1 - - [31/Jan/2026:12:00:00 +0100] "GET /a?x=1 HTTP/1.1" 200 512 "-" "agent \\"x\\""
192.0.2.2 - jane doe [31/Jan/2026:12:00:00 +0100] "POST /b HTTP/1.1" 201 - "https://example.org/" "-"

2001:db8::1 - - [31/Jan/2026:11:00:02 +0000] "-" 400 0
`;

function read(text: string, fields?: LogFields) {
  const log = readLog(new TextEncoder().encode(text), fields);
  assert.ok("requests" in log, JSON.stringify(log));
  return log;
}

const tuples = (log: ReturnType<typeof read>) => {
  return log.requests.map(({ atMs, key, cost }) => [atMs, key, cost]);
};

test("access log: requests of one second are spread, offsets apply, empty lines are skipped", () => {
  const log = read(COMBINED);
  assert.deepEqual(tuples(log), [
    [0, "192.0.2.1", 1],
    [500, "192.0.2.2", 1],
    [2_000, "2001:db8::/64", 1],
  ]);
  assert.deepEqual([log.lines, log.skipped], [3, 0]);
});

const REQUEST = '"GET /a?b=1 HTTP/1.1"';
const AT = "[31/Jan/2026:12:00:00 +0000]";
const ALB_END =
  'ECDHE TLSv1.2 arn:aws:x "Root=1-5" "example.org" "-" 0 2026-01-31T12:00:00.1Z "forward" "-" "-"';
const FIELDS = "date time x-edge-location sc-bytes c-ip cs-method cs(Host) cs-uri-stem sc-status";

/** A line of each format, with the client 192.0.2.1. Some have the address of a server, too. */
const servers: readonly (readonly [name: string, log: string])[] = [
  ["Apache common", `192.0.2.1 - - ${AT} ${REQUEST} 200 5`],
  ["Apache combined", `192.0.2.1 - jane ${AT} ${REQUEST} 200 5 "-" "curl/8"`],
  ["Apache vhost_combined", `example.org:443 192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8"`],
  [
    "Apache vhost_combined, host by address",
    `198.51.100.1:80 192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "-"`,
  ],
  ["nginx with $host first", `example.org 192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8"`],
  ["nginx main", `192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8" "203.0.113.9"`],
  [
    "Traefik common",
    `192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8" 17 "web" "http://198.51.100.1:80" 2ms`,
  ],
  [
    "nginx JSON",
    '{"time_local":"31/Jan/2026:12:00:00 +0000","remote_addr":"192.0.2.1","http_x_forwarded_for":""}',
  ],
  [
    "Caddy",
    '{"level":"info","ts":1769860800.5,"request":{"remote_ip":"198.51.100.1","client_ip":"192.0.2.1","uri":"/"}}',
  ],
  ["Caddy before 2.5", '{"ts":1769860800.5,"request":{"remote_addr":"192.0.2.1:63492"}}'],
  [
    "Traefik JSON",
    '{"ClientAddr":"192.0.2.1:632","ClientHost":"192.0.2.1","StartUTC":"2026-01-31T12:00:00.965891254Z",' +
      '"time":"2026-01-31T12:00:01Z"}',
  ],
  [
    "AWS Application Load Balancer",
    "h2 2026-01-31T12:00:00.361692Z app/a/6 192.0.2.1:50718 198.51.100.1:80 0.000 0.003 0.000 200 200 29 805 " +
      `${REQUEST} "curl/8" ${ALB_END}`,
  ],
  [
    "AWS Application Load Balancer, without a target",
    `https 2026-01-31T12:00:00.3Z app/a/6 192.0.2.1:5 - -1 -1 -1 400 - 172 370 ${REQUEST} "curl/8" ${ALB_END}`,
  ],
  [
    "AWS Classic Load Balancer",
    "2026-01-31T12:00:00.072335Z my-elb 192.0.2.1:53016 198.51.100.1:80 0.00005 0.006 0.00003 200 200 0 5 " +
      `${REQUEST} "curl/8" - -`,
  ],
  [
    "AWS CloudFront",
    `#Version: 1.0\n#Fields: ${FIELDS}\n` +
      "2026-01-31 12:00:00 KIX56 5 192.0.2.1 GET example.org /a 200".replaceAll(" ", "\t"),
  ],
  [
    "Envoy",
    `[2026-01-31T12:00:00.310Z] ${REQUEST} 200 - 154 0 226 100 "203.0.113.9, 192.0.2.1" "curl/8" "cc21" ` +
      '"example.org" "tcp://198.51.100.1:80"',
  ],
  [
    "Istio",
    `[2026-01-31T12:00:00.736Z] ${REQUEST} 200 - via_upstream - "-" 0 605 4 3 "-" "curl/8" "200e" "httpbin:8000" ` +
      '"198.51.100.1:80" inbound|80|| 127.0.0.6:52027 198.51.100.1:80 192.0.2.1:35086 outbound_.8000 default',
  ],
  ["nginx with the address twice", `192.0.2.1 - [192.0.2.1] - - ${AT} ${REQUEST} 200 5`],
  [
    "Istio JSON",
    '{"start_time":"2026-01-31T12:00:00.1Z","x_forwarded_for":null,"downstream_remote_address":"192.0.2.1:4"}',
  ],
];
for (const [name, text] of servers) {
  test(`reads the client in a log of ${name}`, () => {
    assert.deepEqual(tuples(read(text)), [[0, "192.0.2.1", 1]]);
  });
}

test("reads IPv6 clients as the middleware counts them", () => {
  for (const [name, text] of servers) {
    // AWS writes no brackets before a port.
    const full = "2001:db8:1:2:3:4:5:6";
    const withPort = name.startsWith("AWS") ? `${full}:` : `[${full}]:`;
    const log = read(text.replaceAll("192.0.2.1:", withPort).replaceAll("192.0.2.1", full));
    assert.deepEqual(tuples(log), [[0, "2001:db8:1:2::/64", 1]], name);
  }
});

test("rejects other formats with a remedy, not with a wrong caller", () => {
  const others = [
    // Two addresses: the proxy's and the client's, in an unknown order.
    `198.51.100.1 192.0.2.1 - - ${AT} ${REQUEST} 200 5`,
    `203.0.113.9, 192.0.2.1 - - ${AT} ${REQUEST} 200 5`,
    ...[
      "[192.0.2.1] - -",
      "- [192.0.2.1] - -",
      '"192.0.2.1" - -',
      "(2001:db8::1) - -",
      "- - 192.0.2.1:80",
    ].map((rest) => `10.0.0.1 ${rest} ${AT} ${REQUEST} 200 5`),
    `203.0.113.9,192.0.2.1 - - ${AT} ${REQUEST} 200 5`,
    `unknown, 192.0.2.1 - - ${AT} ${REQUEST} 200 5`,
    // HAProxy, Amazon S3, syslog.
    `haproxy[1]: 192.0.2.1:333 [31/Jan/2026:12:00:00.655] http-in static/srv1 1/0/3/6/10 200 5 - - ---- ${REQUEST}`,
    `79a5 bucket ${AT} 192.0.2.1 - 3E57 REST.GET - ${REQUEST} 200 - 5 - 7 - "-" "curl/8" -`,
    "Jan 31 12:00:00 host sshd[1]: Connection from 192.0.2.1 port 5, time 3",
  ];
  for (const text of others) {
    const log = readLog(new TextEncoder().encode(text));
    assert.match(
      "wrong" in log ? log.wrong : "read",
      /line 1 (is neither JSON|begins with several addresses).*; convert the log to lines such as/,
    );
  }
});

test("warns if all requests come from a few private addresses, as behind two proxies", () => {
  const notesFor = (network: string, hosts: number) => {
    const line = (index: number) =>
      `${network}.${index % hosts} - - ${AT} ${REQUEST} 200 5 "-" "-" "192.0.2.${index}"`;
    const log = Array.from({ length: 200 }, (_, index) => line(index)).join("\n");
    const notes: string[] = [];
    const stream = streamWithLog(
      () => Buffer.from(log),
      (note) => notes.push(note),
    );
    parse(stream, { log: "a.log" });
    return notes.join();
  };
  assert.match(notesFor("10.0.0", 2), /have the key "10.0.0.0" or "10.0.0.1"; if that is a proxy/);
  assert.equal(notesFor("10.0.0", 17) + notesFor("198.51.100", 2), "");
});

test("access log: other fields can be key and cost; the path has no query", () => {
  const [first, second] = COMBINED.split("\n");
  const keysOf = (text: string, key: string) => {
    return tuples(read(text, { key })).map(([, found]) => found);
  };
  assert.deepEqual(keysOf(`${first}\n${second}`, "path"), ["/a", "/b"]);
  assert.deepEqual(keysOf(second!, "user"), ["jane doe"]);
  assert.deepEqual(keysOf(`${first}\n${second}`, "method"), ["GET", "POST"]);
  const costs = read(`${first}\n${second}`, { cost: "bytes" });
  assert.deepEqual(
    costs.requests.map(({ cost }) => cost),
    [512, 1],
  );
});

test("JSON lines: nested fields, costs and unsorted times", () => {
  const lines = [
    { ts: "2026-01-31T12:00:01.250Z", user: { id: 7 }, tokens: 30 },
    { ts: "2026-01-31T12:00:00.750Z", user: { id: "b" } },
    { ts: 1_769_860_801_500, user: { id: "b" }, tokens: "4" },
  ];
  const text = lines.map((line) => JSON.stringify(line)).join("\n");
  const log = read(text, { time: "ts", key: "user.id", cost: "tokens" });
  assert.deepEqual(tuples(log), [
    [0, "b", 1],
    [500, "7", 30],
    [750, "b", 4],
  ]);
});

test("CSV: a header, quotes and CRLF line ends", () => {
  const text = 'key,time,note\r\n"a, ""b""",1.5,x\r\nc,2,"y"\r\n';
  assert.deepEqual(tuples(read(text)), [
    [0, 'a, "b"', 1],
    [500, "c", 1],
  ]);
});

test("a gzip file is unpacked, and text that is not UTF-8 is read", () => {
  const packed = readLog(gzipSync(COMBINED));
  assert.ok("requests" in packed && packed.requests.length === 3);
  const latin1 = Buffer.from(
    'a - M\u00fcller [31/Jan/2026:12:00:00 +0000] "GET / H" 200 1',
    "latin1",
  );
  const log = readLog(latin1, { key: "user" });
  assert.ok("requests" in log);
  assert.equal(log.requests[0]!.key, "M\u00fcller");
  const broken = readLog(Uint8Array.of(0x1f, 0x8b, 1, 2));
  assert.match(
    "wrong" in broken ? broken.wrong : "",
    /^must be a text file of at most .* or a gzip file of one$/,
  );
});

test("a few unreadable lines are skipped; too many are an error that names the first", () => {
  const good = (count: number) => '{"time":1,"key":"a"}\n'.repeat(count);
  const log = read(`${good(100)}nonsense\n${good(100)}`);
  assert.deepEqual([log.lines, log.skipped, log.requests.length], [201, 1, 200]);
  assert.match(log.firstSkipped!, /^line 101 is neither JSON nor in a format of Apache/);
  const wrongs: readonly (readonly [string, RegExp])[] = [
    [
      `${good(50)}nonsense\n`,
      /^has 1 of 51 lines that cannot be read, more than 1 %; line 51 is ne/,
    ],
    ['\n{"time":"soon","key":"a"}', /line 2 has no time in "time" such as .*, got "soon"$/],
    [
      '{"time":1}',
      /line 1 has no key of 1 to 65536 characters in "key" or "address", got nothing$/,
    ],
    [`{"time":1,"key":"${"x".repeat(65_537)}"}`, /line 1 has no key/],
    ['{"time":1,"key":"a","cost":1.5}', /line 1 has no whole number of units in "cost", got 1.5$/],
    ['{"time":1,"key":"a","cost":"1e999"}', /line 1 has no whole number of units/],
    ['{"__proto__":{"key":"a"},"time":1}', /line 1 has no key/],
    ["[]", /line 1 is neither/],
    ["", /^has no requests$/],
  ];
  for (const [text, expected] of wrongs) {
    const wrong = readLog(new TextEncoder().encode(text), { cost: "cost" });
    assert.match("wrong" in wrong ? wrong.wrong : "nothing", expected);
  }
  for (const text of ['time,key\n1,"a', "time,key\n1", "time,key\n1,a,b"]) {
    const wrong = readLog(new TextEncoder().encode(text));
    assert.match(
      "wrong" in wrong ? wrong.wrong : "nothing",
      /line 2 does not have the 2 columns of the header$/,
    );
  }
});

const NOON_MS = 1_769_860_800_000;
for (const [written, ms] of [
  ["2026-01-31T12:00:00Z", NOON_MS],
  ["2026-01-31 13:00:00.25+01:00", NOON_MS + 250],
  ["2026-01-31T12:00", NOON_MS],
  ["2026-01-31T06:30:00,5-0530", NOON_MS + 500],
  ["31/Jan/2026:12:00:00 +0000", NOON_MS],
  ["29/Feb/2024:00:00:00 +0000", 1_709_164_800_000],
  ["1970-01-01T00:00:00Z", 0],
  [NOON_MS, NOON_MS],
  [NOON_MS / 1_000, NOON_MS],
  [`${NOON_MS}000`, NOON_MS],
  ["1769860800.5", NOON_MS + 500],
  [1.7698608e18, NOON_MS],
  ["2026-01-31t11:59:60.000125z", NOON_MS + 0.125],
  ["2026-01-31T11:59:61Z", undefined],
  ["2026-01-31T25:00:00Z", undefined],
  ["2026-13-01T00:00:00Z", undefined],
  ["31/Foo/2026:12:00:00 +0000", undefined],
  ["yesterday", undefined],
  [-1, undefined],
  [Number.NaN, undefined],
  [null, undefined],
] as const) {
  test(`the instant ${JSON.stringify(written)}`, () => assert.equal(parseInstant(written), ms));
}
