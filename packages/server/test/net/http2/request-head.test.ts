// Headers that node:http2 would by default drop, join or reject.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Method } from "../../../src/net/http2/method.ts";
import { until } from "../../service-support.ts";
import { literal } from "./frames.ts";
import { answerOf, connectRaw, startTestServer } from "./raw-client.ts";

const TOKEN = literal("authorization", "Bearer b");
const CASES = [
  { name: "two tokens", fields: [literal("authorization", "Bearer a"), TOKEN] },
  { name: "two deadlines", fields: [TOKEN, ...Array(2).fill(literal("grpc-timeout", "9S"))] },
  { name: "two encodings", fields: [TOKEN, ...Array(2).fill(literal("grpc-encoding", "gzip"))] },
  { name: "300 headers", fields: [...Array(300).fill(literal("a", "b")), TOKEN] },
  { name: "a space after its token", fields: [literal("authorization", "Bearer b ")] },
];

for (const { name, fields } of CASES) {
  test(`a call with ${name} is served with its last token`, async (context) => {
    const replyWithToken: Method = {
      kind: "unary",
      handle: (_, call) => call.reply(Buffer.from(call.headers.authorization ?? "")),
    };
    const server = await startTestServer(context, { methods: new Map([["/t", replyWithToken]]) });
    const client = await connectRaw(context, server.port);

    client.call(1, "/t", undefined, ...fields);
    await client.roundTrip();

    await until(() => answerOf(client, 1).status !== undefined);
    assert.equal(answerOf(client, 1).body.toString().trim(), "Bearer b");
  });
}
