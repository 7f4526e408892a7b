// Container runtimes and syslog put a prefix before each line of a server. The reader must find the client, 192.0.2.1,
// behind it. `callers` has the number of requests of each caller, and `doubts` has the reader's warnings.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { SERVER_LOGS } from "./server-logs.ts";
import { COMMON_LINE, read } from "./support.ts";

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
  // pm2, also with times.
  "0|shop  | ",
  "12|my-shop | 2026-01-31T12:00:00: ",
  "2026-01-31 12:00 +01:00: ",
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

test("an unknown prefix is dropped", () => {
  const { callers } = read(`any other prefix ${COMMON_LINE}`);
  assert.deepEqual([...callers], [["192.0.2.1", 1]]);
});

test.for([
  "2026-01-31T12:00:00.123456+00:00 app[web.1]: ",
  "2026-01-31T12:00:00Z app[4d89] fra [info] ",
  "Sat 2026-01-31 12:00:00 UTC web1 node[7]: ",
  "[ 1234.567890] web1 node[7]: ",
  "shop-7d4b-x2 shop ",
  "shop.1.x2k9@node-1    | ",
  "[0] ",
  "2026-01-31T12:00:00.123456789Z ",
])("JSON is read after the prefix %s", (prefix) => {
  const line = '{"msg":"request done: ok","time":"2026-01-31T12:00:00Z","ip":"192.0.2.1"}';
  assert.deepEqual([...read(prefix + line).callers], [["192.0.2.1", 1]]);
});

test("a message that ends with JSON without a time is no request", () => {
  const { callers } = read(`cache miss {"key":"a"}\n${COMMON_LINE}`);
  assert.deepEqual([...callers], [["192.0.2.1", 1]]);
});

test("a line that syslog reports as repeated counts that often", () => {
  const { requests } = read(`${SYSLOG_PREFIX}message repeated 3 times: [ ${COMMON_LINE}]`);
  assert.equal(requests.length, 3);
});

test("replicas of one container cause no warning, and neither does a container without requests", () => {
  const { doubts } = read(`web-1 | ${COMMON_LINE}\nweb-2 | ${COMMON_LINE}\ndb-1 | ready`);
  assert.deepEqual(doubts, []);
});

test("two different containers with requests cause a warning that these may count twice", () => {
  const { doubts } = read(`web-1 | ${COMMON_LINE}\nproxy-1 | ${COMMON_LINE}`);
  assert.match(doubts.join(), /web and proxy.* twice/);
});
