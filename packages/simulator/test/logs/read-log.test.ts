// Reading access logs, JSON lines and tables into requests that the simulator can replay. The reader detects the format
// by itself. It skips up to 1 % of unreadable lines, and lists its guesses in `doubts`. A log that it rejects has the
// reason in `wrong`. In the examples, 192.0.2.1 is the client, and other addresses mostly belong to servers and
// proxies.

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { parse } from "tidegate-schema";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { streamWithLog } from "../../src/files/replayed-logs.ts";
import type { LogFields } from "../../src/logs/choose-fields.ts";
import { readLog, streamLog } from "../../src/logs/read-log.ts";
import { simulateLog } from "../../src/simulate-log.ts";

/** Three requests in the "combined" format of Apache and nginx. The last is 2 s later, in another time zone. */
const COMBINED = `192.0.2.1 - - [31/Jan/2026:12:00:00 +0100] "GET /a?x=1 HTTP/1.1" 200 512 "-" "agent \\"x\\""
192.0.2.2 - jane doe [31/Jan/2026:12:00:00 +0100] "POST /b HTTP/1.1" 201 - "https://example.org/" "-"

2001:db8::1 - - [31/Jan/2026:11:00:02 +0000] "-" 400 0
`;

function read(text: string, fields?: LogFields) {
  const log = readLog(new TextEncoder().encode(text), fields);
  assert.ok("requests" in log, JSON.stringify(log));
  return log;
}

const requestsOf = (log: ReturnType<typeof read>) => {
  return [...log.requests].map(({ atMs, key, cost }) => ({ atMs, key, cost }));
};

test("access log: callers of one second are spread, offsets apply, empty lines are skipped", () => {
  // The log has only whole seconds, so each caller gets a fixed place within its second. Hence 605 and 231 ms.
  const log = read(COMBINED);

  assert.deepEqual(requestsOf(log), [
    { atMs: 0, key: "192.0.2.1", cost: 1 },
    { atMs: 605, key: "192.0.2.2", cost: 1 },
    { atMs: 2_231, key: "2001:db8::/64", cost: 1 },
  ]);
  assert.equal(log.lines, 3);
  assert.equal(log.skipped, 0);
});

const REQUEST = '"GET /a?b=1 HTTP/1.1"';
const AT = "[31/Jan/2026:12:00:00 +0000]";
const ALB_END =
  'ECDHE TLSv1.2 arn:aws:x "Root=1-5" "example.org" "-" 0 2026-01-31T12:00:00.1Z "forward" "-" "-"';
const FIELDS = "date time x-edge-location sc-bytes c-ip cs-method cs(Host) cs-uri-stem sc-status";

/** A line of each format, with the client 192.0.2.1. Some have the address of a server, too. */
const SERVER_LOGS: readonly (readonly [name: string, log: string])[] = [
  // Web servers and Traefik, as text.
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
  // The same as JSON.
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
  // AWS.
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
  // Proxies.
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
  ["Traefik without a status", `192.0.2.1 - - ${AT} ${REQUEST} - - "-" "-" 1 "-" "-" 0ms`],
  [
    "HAProxy",
    `haproxy[1]: 192.0.2.1:333 [31/Jan/2026:12:00:00.655] in~ web/a 1/0/3/6/10 200 5 - - ---- 0/0 ${REQUEST}`,
  ],
  [
    "HAProxy for TCP",
    "192.0.2.1:333 [31/Jan/2026:12:00:00.655] in db/a 0/0/5007 212 -- 0/0/0/0/3 0/0",
  ],
  // Exports and variants.
  [
    "Cloudflare",
    '{"ClientIP":"192.0.2.1","EdgeStartTimestamp":1769860800500000000,"OriginIP":"198.51.100.1"}',
  ],
  [
    "CloudFront without a header",
    "2026-01-31\t12:00:00\tKIX56\t5\t192.0.2.1\tGET\texample.org\t/a\t200",
  ],
  ["a table with tabs", 'Timestamp\tClient_IP\tAgent\n2026-01-31 12:00:00\t192.0.2.1\ta, "b"'],
  ["nginx with the address twice", `192.0.2.1 - [192.0.2.1] - - ${AT} ${REQUEST} 200 5`],
  [
    "Istio JSON",
    '{"start_time":"2026-01-31T12:00:00.1Z","x_forwarded_for":null,"downstream_remote_address":"192.0.2.1:4"}',
  ],
];
for (const [name, text] of SERVER_LOGS) {
  test(`reads the client in a log of ${name}`, () => {
    assert.deepEqual([...read(text).callers], [["192.0.2.1", 1]]);
  });
}

test("reads IPv6 clients as the middleware counts them", () => {
  for (const [name, text] of SERVER_LOGS) {
    // AWS writes no brackets before a port.
    const full = "2001:db8:1:2:3:4:5:6";
    const withPort = name.startsWith("AWS") ? `${full}:` : `[${full}]:`;
    const log = read(text.replaceAll("192.0.2.1:", withPort).replaceAll("192.0.2.1", full));
    assert.deepEqual([...log.callers], [["2001:db8:1:2::/64", 1]], name);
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
    // Amazon S3, and sshd.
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
  /** Returns the notes on a log of 200 requests, which come from so many hosts of one network. */
  const notesFor = (network: string, { hosts }: { hosts: number }) => {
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

  assert.match(
    notesFor("10.0.0", { hosts: 2 }),
    /come from 10.0.0.0 or 10.0.0.1; if that is a proxy/,
  );
  assert.match(notesFor("198.51.100", { hosts: 2 }), /if that is a proxy/);
  assert.match(notesFor("172.70.1", { hosts: 50 }), /100 % .* Cloudflare's proxies/);
  assert.match(notesFor("198.51.100", { hosts: 200 }), /a key of its own/);
  assert.equal(notesFor("10.0.0", { hosts: 20 }), "");
  assert.equal(notesFor("198.51.100", { hosts: 5 }), "");
});

test("access log: other fields can be key and cost; the path has no query", () => {
  const [getLine, postLine] = COMBINED.split("\n");
  const keysOf = (text: string, key: string) => {
    return requestsOf(read(text, { key })).map((request) => request.key);
  };

  assert.deepEqual(keysOf(`${getLine}\n${postLine}`, "path"), ["/a", "/b"]);
  assert.deepEqual(keysOf(postLine!, "user"), ["jane doe"]);
  assert.deepEqual(keysOf(`${getLine}\n${postLine}`, "method"), ["GET", "POST"]);

  const costs = read(`${getLine}\n${postLine}`, { cost: "bytes" });
  assert.deepEqual(
    [...costs.requests].map(({ cost }) => cost),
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

  assert.deepEqual(requestsOf(log), [
    { atMs: 0, key: "b", cost: 1 },
    { atMs: 500, key: "7", cost: 30 },
    { atMs: 750, key: "b", cost: 4 },
  ]);
});

test("CSV: a header, quotes and CRLF line ends", () => {
  const text = 'key,time,note\r\n"a, ""b""",1.5,x\r\nc,2,"y"\r\n';

  assert.deepEqual(requestsOf(read(text, { key: "key" })), [
    { atMs: 0, key: 'a, "b"', cost: 1 },
    { atMs: 500, key: "c", cost: 1 },
  ]);
});

test("a gzip file is unpacked", () => {
  const packed = readLog(gzipSync(COMBINED));

  assert.ok("requests" in packed);
  assert.equal(packed.requests.length, 3);
});

test("text that is not UTF-8 is read", () => {
  const latin1 = Buffer.from(
    'a - M\u00fcller [31/Jan/2026:12:00:00 +0000] "GET / H" 200 1',
    "latin1",
  );

  const log = readLog(latin1, { key: "user" });

  assert.ok("requests" in log);
  assert.equal([...log.requests][0]!.key, "M\u00fcller");
});

test("a broken gzip file is rejected", () => {
  // The magic number of gzip, and then nonsense.
  const broken = readLog(Uint8Array.of(0x1f, 0x8b, 1, 2));

  assert.match(
    "wrong" in broken ? broken.wrong : "",
    /^must be a text file of at most .* or a gzip file of one$/,
  );
});

const goodLines = (count: number) => '{"time":1,"key":"a"}\n'.repeat(count);

test("a few unreadable lines are skipped", () => {
  const log = read(`${goodLines(100)}nonsense\n${goodLines(100)}`);

  assert.equal(log.lines, 201);
  assert.equal(log.skipped, 1);
  assert.equal(log.requests.length, 200);
  assert.match(log.firstSkipped!, /^line 101 is neither JSON nor in a format of Apache/);
});

test("too many unreadable lines are an error that names the first", () => {
  const cases: readonly (readonly [text: string, expected: RegExp])[] = [
    [
      `${goodLines(50)}{"time":1,"ke\n`,
      /^has 1 of 51 lines that cannot be read, more than 1 %; line 51 is ne/,
    ],
    ['\n{"time":"soon","key":"a"}', /line 2 has no time in "time" such as .*, got "soon"$/],
    ['{"time":1}', /line 1 has no caller in "key"$/],
    [`{"time":1,"key":"${"x".repeat(65_537)}"}`, /line 1 has no key/],
    ['{"time":1,"key":"a","cost":1.5}', /line 1 has no whole number of units in "cost", got 1.5$/],
    ['{"time":1,"key":"a","cost":"1e999"}', /line 1 has no whole number of units/],
    ['{"__proto__":{"key":"a"},"time":1}', /line 1 has no caller/],
    ["[]", /line 1 is neither/],
    ["", /^has no requests$/],
  ];

  for (const [text, expected] of cases) {
    const wrong = readLog(new TextEncoder().encode(text), { cost: "cost", key: "key" });
    assert.match("wrong" in wrong ? wrong.wrong : "nothing", expected);
  }
});

test("a row of a table must have the columns of its header", () => {
  for (const text of ['time,key\n1,"a', "time,key\n1", "time,key\n1,a,b"]) {
    const wrong = readLog(new TextEncoder().encode(text));
    assert.match(
      "wrong" in wrong ? wrong.wrong : "nothing",
      /line 2 does not have the 2 columns of the header$/,
    );
  }
});

const KUBERNETES_PREFIX = "2026-01-31T12:00:00.123456789Z stdout F ";
const SYSLOG_PREFIX = "Jan  3 12:00:00 198.51.100.7 nginx: ";
const PREFIXES = [
  // Docker Compose, also with colours and times.
  "web-1  | ",
  "\x1b[36mshop_web_2  |\x1b[0m 2026-01-31T12:00:00.123456789Z ",
  // Three formats of syslog.
  SYSLOG_PREFIX,
  "2026-01-31T12:00:00.123456+00:00 web1 nginx[7]: ",
  "<190>1 2026-01-31T12:00:00Z web1 nginx 7 - - ",
  // The files of a container runtime, and kubectl.
  KUBERNETES_PREFIX,
  "[pod/web-5d8/nginx] ",
];

test("the prefix of a runtime or of syslog never becomes the caller", () => {
  const lines = SERVER_LOGS.filter(([, text]) => !text.includes("\n"));
  for (const [name, line] of lines.slice(0, sized(lines.length))) {
    // A runtime may cut a line in two: P marks a part, and F the final one.
    const divided = `2026-01-31T12:00:00.1Z stdout P ${line.slice(0, 9)}\n${KUBERNETES_PREFIX}${line.slice(9)}`;
    for (const text of [
      ...PREFIXES.map((prefix) => prefix + line),
      divided,
      // The JSON file of Docker.
      JSON.stringify({ log: `${line}\n` }),
    ]) {
      assert.deepEqual([...read(text).callers], [["192.0.2.1", 1]], `${name}: ${text}`);
    }
  }
});

test("an unknown prefix is dropped, repeats are counted, and two containers with requests get a warning", () => {
  const [, line] = SERVER_LOGS[0]!;

  assert.deepEqual([...read(`any other prefix ${line}`).callers], [["192.0.2.1", 1]]);
  assert.equal(read(`${SYSLOG_PREFIX}message repeated 3 times: [ ${line}]`).requests.length, 3);
  assert.deepEqual(read(`web-1 | ${line}\nweb-2 | ${line}\ndb-1 | ready`).doubts, []);
  assert.match(read(`web-1 | ${line}\nproxy-1 | ${line}`).doubts.join(), /web and proxy.* twice/);
});

test("the other messages of a server are skipped, however many they are", () => {
  const others = [
    `2026/01/31 12:00:00 [error] 7#7: *1 open() failed, client: 192.0.2.1, request: ${REQUEST}`,
    "/docker-entrypoint.sh: ready for start up",
    '{"ts":1769860800.5,"logger":"admin","msg":"started","address":"localhost:2019"}',
    '{"ts":1769860800.5,"logger":"http.log.error","request":{"client_ip":"192.0.2.1"}}',
    '{"ts":1769860800.5,"msg":"serving"}',
  ];
  const { requests, skipped, start } = read(`${others.join("\n")}\n${COMBINED}`);

  assert.equal(requests.length, 3);
  assert.equal(skipped, 5);
  assert.equal(start, "2026-01-31T12:00:00.000+01:00");
});

test("a guess about callers, times or costs is reported", () => {
  const elapsed = read("ms,caller\n0,a\n1500,a");
  assert.equal([...elapsed.requests][1]!.atMs, 1_500);
  assert.equal(elapsed.start, undefined);
  assert.deepEqual(elapsed.doubts, []);

  assert.match(read("time,key\n0,a").doubts.join(), /read as seconds/);
  assert.match(read("ms\n0").doubts.join(), /names no callers/);
  assert.match(read("ms,key,cost\n0,a,7").doubts.join(), /has a field "cost"/);
  assert.match(read("ms,key,n\n0,a,7\n1,a,", { cost: "n" }).doubts.join(), /without the field "n"/);
  assert.match(read("ms,key\n0,a\n60000,a").doubts.join(), /whole minutes/);
  assert.match(read(`unix: - - ${AT} ${REQUEST} 200 5`).doubts.join(), /names in place of IP/);
});

test("neither a file of grep, nor a virtual host, nor a line of Go is the caller", () => {
  const line = `192.0.2.1 - - ${AT} ${REQUEST} 200 5`;
  for (const text of [
    `/var/log/nginx/access.log.2.gz:${line}`,
    `my.log.example:443 ${line}`,
    '{"ts":1769860800.5,"caller":"web/main.go:90","ip":"192.0.2.1"}',
  ]) {
    assert.equal([...read(text).requests][0]!.key, "192.0.2.1");
  }
});

test("IP addresses in a chosen field are counted as the middleware counts them", () => {
  const text = 'ms,peer\n0,192.0.2.1:4000\n1,"10.0.0.1, 192.0.2.1"\n2,2001:db8::1\n3,"a, b"';
  const { callers } = read(text, { key: "peer" });
  assert.deepEqual([...callers.keys()], ["192.0.2.1", "2001:db8::/64", "a, b"]);
});

test("a stream may be cut at any byte, and each file has its own header", async () => {
  const files: Record<string, Buffer> = {
    a: Buffer.from("\ufeffms,key\r\n1,M\u00fcller"),
    b: gzipSync("key,ms\nb,2\n,3\n"),
    empty: Buffer.of(),
    cut: gzipSync(COMBINED).subarray(0, 30),
  };
  async function* open(file: string) {
    for (const byte of files[file]!) yield Uint8Array.of(byte);
  }

  const log = await streamLog(["a", "empty", "b"], open, {});
  assert.ok("requests" in log);
  assert.deepEqual([...log.callers.keys()], ["M\u00fcller", "b"]);
  assert.match(log.firstSkipped!, /^line 3 of b has no caller/);

  assert.deepEqual(await streamLog(["a", "cut"], open, {}), {
    wrong: "cannot be read: unexpected end of file",
    file: "cut",
  });
});

test("a wholly unsorted log of several runs is sorted stably, each time it is iterated", {
  tags: "long",
}, () => {
  // So many rows are sorted in several runs. The two primes scatter the times, and make each occur several times.
  const rows = Array.from(
    { length: 270_000 },
    (_, n) => [(n * 7_919) % 50_021, `k${n % 7}`, n] as const,
  );
  const log = read(`ms,key,n\n${rows.join("\n")}`, { time: "ms", cost: "n" });
  const expected = rows.sort((a, b) => a[0] - b[0]).join();

  for (const pass of ["first", "second"]) {
    const found = [...log.requests].map(({ atMs, key, cost }) => `${atMs},${key},${cost}`);
    // assert.equal would print megabytes if it failed.
    assert.ok(found.join() === expected, pass);
  }
});

test("--nodes rejects a log above its bound, with a remedy", async () => {
  const log = read(COMBINED);
  const large = { ...log, requests: { ...log.requests, length: 5_000_001 } };
  await assert.rejects(
    simulateLog(large, { name: "a", policy: { limits: [] }, nodes: 2, onStart() {} }),
    /--nodes.* takes at most 5,000,000 requests.*leave it out/,
  );
});
