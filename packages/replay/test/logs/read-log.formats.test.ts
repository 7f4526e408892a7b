// The reader detects the log formats of common web servers and proxies, and finds the client's address in them.
// In the examples, 192.0.2.1 is the client, and other addresses belong to servers and proxies.

import assert from "node:assert/strict";
import { test } from "vitest";
import { SERVER_LOGS } from "./server-logs.ts";
import { AT, COMBINED, COMMON_LINE, REQUEST, read, rejectionOf, requestsOf } from "./support.ts";

for (const [name, text] of SERVER_LOGS) {
  test(`reads the client in a log of ${name}`, () => {
    assert.deepEqual([...read(text).callers], [["192.0.2.1", 1]]);
  });
}

test("reads IPv6 clients as the middleware counts them", () => {
  for (const [name, text] of SERVER_LOGS) {
    const full = "2001:db8:1:2:3:4:5:6";
    const omitsBrackets = name.startsWith("AWS");
    const withPort = omitsBrackets ? `${full}:` : `[${full}]:`;
    const log = read(text.replaceAll("192.0.2.1:", withPort).replaceAll("192.0.2.1", full));
    assert.deepEqual([...log.callers], [["2001:db8:1:2::/64", 1]], name);
  }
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
  assert.equal(skipped, others.length);
  assert.equal(start, "2026-01-31T12:00:00.000+01:00");
});

test("Traefik's list of forwarded addresses counts for its last one, as in its JSON", () => {
  const line = `203.0.113.9, ${COMMON_LINE} "-" "curl/8" 17 "web" "http://198.51.100.1:80" 2ms`;
  assert.deepEqual([...read(line).callers], [["192.0.2.1", 1]]);
});

test("reads Caddy's console format, with its colours", () => {
  const line = (logger: string) =>
    `2026/01/31 12:00:00.500\t\x1b[34mINFO\x1b[0m\t${logger}\thandled request\t` +
    `{"request": {"client_ip": "192.0.2.1"}}\n`;
  const log = read(line("http.log.access.log0") + line("http.log.error"));

  assert.deepEqual([...log.callers], [["192.0.2.1", 1]]);
  assert.equal(log.start, "2026-01-31T12:00:00.500Z");
});

test("lines may end in CR", () => {
  assert.deepEqual(requestsOf(read(COMBINED.replaceAll("\n", "\r"))), requestsOf(read(COMBINED)));
});

const AFTER_ADDRESSES = `${AT} ${REQUEST} 200 5`;

// With two addresses, it is unknown which is the proxy's and which the client's.
const UNKNOWN_FORMATS = {
  "two addresses with a space": `198.51.100.1 192.0.2.1 - - ${AFTER_ADDRESSES}`,
  "two addresses with a comma": `203.0.113.9,192.0.2.1 - - ${AFTER_ADDRESSES}`,
  "two addresses with a comma and a space": `203.0.113.9, 192.0.2.1 - - ${AFTER_ADDRESSES}`,
  'a list that begins with "unknown"': `unknown, 192.0.2.1 - - ${AFTER_ADDRESSES}`,
  "a second address in brackets": `10.0.0.1 [192.0.2.1] - - ${AFTER_ADDRESSES}`,
  "a second address after a dash": `10.0.0.1 - [192.0.2.1] - - ${AFTER_ADDRESSES}`,
  "a second address in quotes": `10.0.0.1 "192.0.2.1" - - ${AFTER_ADDRESSES}`,
  "a second address in parentheses": `10.0.0.1 (2001:db8::1) - - ${AFTER_ADDRESSES}`,
  "a second address with a port": `10.0.0.1 - - 192.0.2.1:80 ${AFTER_ADDRESSES}`,
  "a line of Amazon S3": `79a5 bucket ${AT} 192.0.2.1 - 3E57 REST.GET - ${REQUEST} 200 - 5 - 7 - "-" "curl/8" -`,
  "a line of sshd": "Jan 31 12:00:00 host sshd[1]: Connection from 192.0.2.1 port 5, time 3",
};

for (const [name, text] of Object.entries(UNKNOWN_FORMATS)) {
  test(`rejects ${name}, and gives a remedy`, () => {
    assert.match(
      rejectionOf(text),
      /line 1 (is neither JSON|begins with several addresses).*; convert the log to lines such as/,
    );
  });
}

for (const [name, text] of Object.entries({
  "the name of a file from grep": `/var/log/nginx/access.log.2.gz:${COMMON_LINE}`,
  "a virtual host": `my.log.example:443 ${COMMON_LINE}`,
  'the source line that Go logs as "caller"':
    '{"ts":1769860800.5,"caller":"web/main.go:90","ip":"192.0.2.1"}',
})) {
  test(`${name} is not taken for the caller`, () => {
    assert.equal(requestsOf(read(text))[0]!.key, "192.0.2.1");
  });
}
