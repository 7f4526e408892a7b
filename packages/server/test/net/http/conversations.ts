// Generates the input of a connection: usual requests, unusual ones and damaged ones, cut at random places.

import type { SeededRandom } from "tidegate-test-support/seeded-random";

export interface Conversation {
  readonly requests: number;
  readonly pieces: readonly string[];
  /** Whether the client sends all pieces without a pause. Only clients with usual requests do. */
  readonly isHasty: boolean;
  /** Whether the client waits for two seconds before it closes its side. */
  readonly lingers: boolean;
}

const USUAL_FIELDS = [
  "User-Agent: curl/8.5.0",
  "Accept: */*",
  "connection: Keep-Alive",
  "Cookie: a=b; c=\xe9\xa0",
  "X-Api-Key: a|b%",
  "X-Empty: ",
  "Authorization: Bearer shop",
  "Tidegate-Token: wrong",
];
const UNUSUAL_FIELDS = [
  ...["close", "upgrade", "keep-alive, close", ""].map((value) => `Connection: ${value}`),
  ...["0", "00", "2", "+2", "2, 2", "", "99999"].map((value) => `Content-Length: ${value}`),
  ...["chunked", "identity"].map((value) => `Transfer-Encoding: ${value}`),
  ...["100-continue", "other"].map((value) => `Expect: ${value}`),
  ...[":a", ":  a", ": a ", ":\ta", ": a\t", " : a", ":", ": a\r\n b"].map(
    (rest) => `X-Odd${rest}`,
  ),
  ...["Host", "X-Forwarded-For", "Set-Cookie", "__proto__", "constructor", "a.b", ""].map(
    (name) => `${name}: b`,
  ),
  "Proxy-Connection: close",
  "Upgrade: websocket",
  "Content-Encoding: gzip",
  "Content-Type: text/plain",
  `X-Large: ${"x".repeat(17_000)}`,
  Array.from({ length: 101 }, (_, index) => `x${index}: `).join("\r\n"),
];
const UNUSUAL_LINES = [
  "HEAD /forward-auth/web HTTP/1.1",
  "POST /forward-auth/web HTTP/1.1",
  "GET /forward-auth/web HTTP/1.0",
  "GET /forward-auth/web#a HTTP/1.1",
  "GET http://a/forward-auth/web HTTP/1.1",
  "GET /v1/check HTTP/1.1",
  "GET /healthz HTTP/1.1",
  "\r\nGET /forward-auth/web HTTP/1.1",
];
const SEPARATORS = ["\r", "\n", "\r\n", " ", "\t", ":", ",", "\0", "\x7f", "\xa0", "0", "1"];

export function drawConversation(random: SeededRandom): Conversation {
  const isHasty = random.below(8) === 0;
  const requests = random.between(1, 6);
  const pieces: string[] = [];
  for (let index = 0; index < requests; index += 1) {
    // The fast path ends at the first odd request, so most of those come last.
    const isOdd = !isHasty && random.below(index === requests - 1 ? 1 : 6) === 0;
    const isDamaged = isOdd && random.below(2) === 0;
    let text = drawRequest(random, isOdd && !isDamaged);
    if (isDamaged)
      for (let times = random.between(1, 2); times > 0; times -= 1) text = damage(random, text);
    if (random.below(12) === 0) text = (pieces.pop() ?? "") + text;
    while (random.below(4) === 0) {
      const at = random.below(text.length);
      pieces.push(text.slice(0, at));
      text = text.slice(at);
    }
    pieces.push(text);
  }
  return { requests, pieces, isHasty, lingers: random.below(2) === 0 };
}

function drawRequest(random: SeededRandom, isUnusual: boolean): string {
  const { line, fields, body } = drawCall(random);
  const insert = (field: string) => fields.splice(random.below(fields.length + 1), 0, field);
  insert("Host: a");
  for (const field of USUAL_FIELDS) if (random.below(8) === 0) insert(field);
  const kind = isUnusual ? random.below(8) : -1;
  if (kind === 1) fields.splice(random.below(fields.length), 1);
  if (kind > 1) insert(random.pick(UNUSUAL_FIELDS));
  return [kind === 0 ? random.pick(UNUSUAL_LINES) : line, ...fields, "", body].join("\r\n");
}

function drawCall(random: SeededRandom) {
  const key = String(random.below(10 ** random.between(1, 6)));
  if (random.below(2) === 0) {
    const path = random.pick(["/v1/check", "/v1/check", "/v1/check?a=b", "/v1/reset"]);
    const body = `{"policy":"api","key":"${key}${random.pick(["", "\xc3\xa9"])}"}`;
    const fields = ["Content-Type: application/json", `Content-Length: ${body.length}`];
    return { line: `POST ${path} HTTP/1.1`, fields, body };
  }
  const path = random.pick([
    "/forward-auth/web",
    "/forward-auth/web",
    "/forward-auth/keyed",
    `/v1/status?key=${key}`,
  ]);
  const fields = [
    `X-Forwarded-For: 192.0.2.${key.slice(0, 2)}`,
    "X-Forwarded-Method: GET",
    `X-Forwarded-Uri: /${key}`,
  ];
  return { line: `GET ${path} HTTP/1.1`, fields, body: "" };
}

/** Inserts, replaces or removes a few bytes. Half of the time, it does so at the end of a line or of a name. */
function damage(random: SeededRandom, text: string): string {
  const anywhere = random.below(text.length);
  const edge = text.indexOf(random.pick(["\r", ":"]), anywhere) + random.below(3);
  const at = random.below(2) === 0 ? anywhere : Math.max(edge, 0);
  const inserted = random.pick([
    "",
    String.fromCharCode(random.below(256)),
    random.pick(SEPARATORS),
  ]);
  return text.slice(0, at) + inserted + text.slice(at + random.pick([0, 0, 1, 1, 2, 9]));
}
