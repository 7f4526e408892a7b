// Holds the fast path to node:http: the routes see the same requests, and the client gets the same bytes.
// For a million requests: TIDEGATE_FAST_PATH_REQUESTS=1000000 npm test -- --long THIS_FILE

import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { type Conversation, drawConversation } from "./conversations.ts";
import { type MemorySocket, openMemoryPort, settle } from "./memory-socket.ts";

const REQUESTS = Number(process.env.TIDEGATE_FAST_PATH_REQUESTS ?? sized(30_000, 4_000));
const AT_ONCE = 50;
const DATE = /Date: \w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT\r\n/g;

function stateOf({ output, seen, writable }: MemorySocket) {
  return {
    output: output.replace(DATE, "Date\r\n"),
    seen: seen.map((one) => ({ ...one })),
    writable,
  };
}

/** Returns the state of each connection before and after the client has closed its side. */
async function play(port: ReturnType<typeof openMemoryPort>, all: readonly Conversation[]) {
  const clients = all.map((conversation) => ({ ...conversation, socket: port.connect() }));
  await settle();
  const steps = Math.max(...all.map(({ pieces }) => pieces.length));
  for (let step = 0; step < steps; step += 1) {
    for (const { socket, pieces, isHasty } of clients) {
      const due = isHasty ? pieces.slice(step * steps) : pieces.slice(step, step + 1);
      for (const piece of due) socket.receive(piece);
    }
    await settle();
  }
  for (const { socket, lingers } of clients) if (!lingers) socket.push(null);
  await settle();
  port.timers.advance(2_000);
  await settle();
  const before = clients.map(({ socket }) => stateOf(socket));
  for (const { socket } of clients) socket.push(null);
  await settle();
  return clients.map(({ socket }, index) => {
    const states = [before[index], stateOf(socket)];
    socket.destroy();
    return { states, onFastPath: socket.onFastPath };
  });
}

test("the fast path and node:http see the same requests and give the same answers", async (context) => {
  const [fastPath, alone] = [openMemoryPort(context, true), openMemoryPort(context, false)];
  const count = { requests: 0, onFastPath: 0 };
  for (let seed = SEED; count.requests < REQUESTS; seed += 1) {
    const random = createSeededRandom(seed);
    const all = Array.from({ length: AT_ONCE }, () => drawConversation(random));
    const [ours, theirs] = await Promise.all([play(fastPath, all), play(alone, all)]);
    for (const [index, conversation] of all.entries()) {
      const { states, onFastPath } = ours[index]!;
      count.requests += conversation.requests;
      count.onFastPath += onFastPath;
      if (isDeepStrictEqual(states, theirs[index]!.states)) continue;
      context.diagnostic(`Seed ${seed}: ${JSON.stringify(conversation)}`);
      assert.deepEqual(states, theirs[index]!.states);
    }
  }
  context.diagnostic(`The fast path answered ${count.onFastPath} of ${count.requests} requests.`);
  assert.ok(count.onFastPath > count.requests / 3);
  assert.deepEqual([fastPath.unexpected, alone.unexpected], [[], []]);
});
