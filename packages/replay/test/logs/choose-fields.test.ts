// To replay a log, the reader needs a time and a caller from each line. Unless the user names those fields, it chooses
// them by their values, since a name can mislead: a field "key" may have the names of files. If the choice may be
// wrong, the log gets a warning in `doubts`. If it is ambiguous, the log is rejected with the candidates for --key or
// --time.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { LogFields } from "../../src/logs/choose-fields.ts";
import { readLog } from "./support.ts";

const NOON_MS = 1_769_860_800_000;

function read(text: string, fields?: LogFields) {
  const log = readLog(new TextEncoder().encode(text), fields);
  assert.ok("requests" in log, JSON.stringify(log));
  return log;
}

/** Returns a log of ten lines of JSON. */
const jsonLines = (line: (n: number) => object) =>
  Array.from({ length: 10 }, (_, n) => JSON.stringify(line(n))).join("\n");

test("fields are chosen by their values", () => {
  const text = jsonLines((n) => ({
    // Only `at` looks like a date. `key` has files and `host` never changes, which leaves `peer` as the caller.
    at: NOON_MS + n,
    ms: n % 3,
    key: `a/${n}.png`,
    host: "10.0.0.1",
    peer: `192.0.2.${n % 2}`,
  }));

  const { callers, startMs, durationMs, doubts } = read(text);

  assert.deepEqual([...callers.keys()], ["192.0.2.0", "192.0.2.1"]);
  assert.equal(startMs, NOON_MS);
  assert.equal(durationMs, 9);
  assert.match(doubts.join(), /IP addresses in "peer"/);
  assert.equal(read(text, { key: "key" }).callers.size, 10);

  // With "none", all requests count as one caller.
  assert.equal(read(text, { key: "none" }).callers.size, 1);
});

test("an ambiguous log is rejected with its candidates", () => {
  const time = NOON_MS;
  const cases: [line: (n: number) => object, expected: RegExp][] = [
    // Which field is the caller? The message calls the field "ip" by its standard name, "address".
    [() => ({ time, key: "a", ip: "192.0.2.1" }), /--key: address \("192.0.2.1"\), key \("a"\)/],
    [(n) => ({ time, from: `192.0.2.${n}`, to: `10.0.0.${n}` }), /--key: from .*, to /],
    [() => ({ time, key: "a.pdf", user: "a" }), /--key: .*user \("a"\)/],
    [() => ({ ms: 0, user: "a" }), /--key: .*user/],
    [() => ({ time, key: "invoice-7", user: "a" }), /--key: .*key \("invoice-7"\), user/],
    [(n) => ({ time, ip: "10.0.0.1", peer: `192.0.2.${n}` }), /--key: address .*, peer /],
    // Which field is the time?
    [(n) => ({ key: "a", ms: n % 3 }), /--time: ms \(0\)$/],
    [() => ({ ip: "192.0.2.1", ms: 2, when: "noon" }), /--time: .*ms/],
    [() => ({ ip: "192.0.2.1", created: time, seen: time }), /--time: created .*, seen /],
  ];

  for (const [line, expected] of cases) {
    const log = readLog(Buffer.from(jsonLines(line)));
    assert.match("wrong" in log ? log.wrong : "read", expected);
  }
});

test("a guessed time gets a warning, unless the user has named it", () => {
  // These numbers of accounts look like Unix times.
  const text = jsonLines((n) => ({ account: 1_000_000_000 + n, caller: "app.py:12", user: "a" }));
  assert.match(read(text, { key: "user" }).doubts.join(), /dates in "account"/);
  assert.deepEqual(read(text, { key: "caller", time: "account" }).doubts, []);
  assert.deepEqual(read(jsonLines((n) => ({ ms: n, key: "a" }))).doubts, []);
});

test("a table with an unusual time column asks for its name", () => {
  const text = `created_at,key\n${NOON_MS},a`;
  assert.match(JSON.stringify(readLog(Buffer.from(text))), /--time/);
  assert.equal(read(text, { time: "created_at" }).startMs, NOON_MS);
});

// The logger pino writes several lines for one request, with these fields.
const req = { id: 1, remoteAddress: "::ffff:192.0.2.1" };
const res = { statusCode: 500 };
const completed = { res, responseTime: 1 };
const reqId = 1;
const pinoLines = (lines: object[]) =>
  lines.map((line) => JSON.stringify({ time: NOON_MS, ...line })).join("\n");

for (const [logger, lines] of Object.entries({
  "pino-http": [{ req }, { req }, { req, ...completed }],
  "pino-http with quietReqLogger": [{ reqId }, { reqId, req, ...completed }],
  "Fastify with pino's serializer": [{ reqId, req }, { reqId }, { reqId, ...completed }],
})) {
  test(`a request counts once in the log of ${logger}`, () => {
    assert.deepEqual([...read(pinoLines(lines)).callers], [["192.0.2.1", 1]]);
  });
}

test("a key that also counts other messages gets a warning", () => {
  const text = pinoLines([{ reqId, req }, { reqId }]);
  assert.match(read(text, { key: "reqId" }).doubts.join(), /lines without an IP address/);
});

test("without a key, the other messages of a server are no requests", () => {
  const text = pinoLines([{ reqId, req }, { reqId }, { reqId, ...completed }]);
  assert.equal(read(text, { key: "none" }).requests.length, 1);
});
