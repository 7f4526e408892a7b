// A connection of the Redis protocol: pipelines, transactions, errors and its end. exchange() sends bytes, and returns
// the raw replies once the service closes the connection, so most inputs end with QUIT. In a reply, ":" begins a
// number, "+" a word, "-" an error and "*" a list. The policy "api" has 100 units. A manual store keeps each call in
// `store.waiting` until the test allows it.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import {
  createManualStore,
  createManualTimers,
  PATIENT_POLICIES,
  until,
} from "../../service-support.ts";
import { encode, startResp } from "./support.ts";

beforeAll(extendTimeouts);

test("replies keep their order, and another command waits for those before it", async (context) => {
  const store = createManualStore();
  const { exchange } = await startResp(context, { policies: PATIENT_POLICIES }, { store });

  const replies = exchange(
    encode("TIDEGATE.CHECK api a 1", "TIDEGATE.CHECK api b 2", "TIDEGATE.PEEK api a 3", "QUIT"),
  );
  await until(() => store.waiting.length >= 2);
  assert.equal(store.waiting.length, 2, "the peek waits for both checks");

  // The store answers the second check first.
  for (const { allow } of store.waiting.splice(0).reverse()) allow();
  await until(() => store.waiting.length === 1);
  store.waiting[0]!.allow();

  // The manual store leaves 100 less the cost, so the costs 1, 2 and 3 tell the replies apart.
  assert.match(await replies, /:99\r.*:98\r.*:97\r.*\+OK/s);
});

test("long pipelines wait for the store, and are not shed as overload", {
  tags: "long",
}, async (context) => {
  const store = createManualStore();
  const { exchange } = await startResp(context, { policies: PATIENT_POLICIES }, { store });
  const keys = [..."abcdefgh"];
  const checksPerKey = 2_000;
  const allChecks = keys.length * checksPerKey;

  const replies = keys.map((key) =>
    exchange(encode(`TIDEGATE.CHECK api ${key}`).repeat(checksPerKey) + encode("QUIT")),
  );
  await until(() => keys.every((key) => store.waiting.some((call) => call.key === key)));
  let allowed = 0;
  await until(() => {
    for (const { allow } of store.waiting.splice(0)) {
      allow();
      allowed += 1;
    }
    return allowed === allChecks;
  });

  const text = (await Promise.all(replies)).join("");
  // Each decision names its source, and none is a fallback.
  assert.equal(text.match(/\+store/g)?.length, allChecks);
});

test("only EXEC runs the commands after MULTI", async (context) => {
  const { exchange } = await startResp(context);
  const check = "TIDEGATE.CHECK api a";
  const afterMulti = (...commands: string[]) => exchange(encode("MULTI", ...commands, "QUIT"));

  assert.match(await afterMulti(check, "DISCARD", "EXEC"), /EXEC without MULTI/);
  assert.match(await afterMulti(check, "GET a", "EXEC"), /unknown command.*EXECABORT/s);
  assert.match(await afterMulti(...Array(3_000).fill(check), "EXEC"), /too large.*EXECABORT/s);
  // EXEC returns two replies: a decision of 13 fields, and PONG. 99 are left, so no check above has run.
  assert.match(
    await afterMulti(check, "PING", "EXEC"),
    /QUEUED\r\n\*2\r\n\*13\r\n:1\r\n:100\r\n:99\r.*PONG/s,
  );
});

test("a protocol error closes the connection after the earlier replies", async (context) => {
  const { exchange } = await startResp(context);

  const replies = await exchange(`${encode("PING")}?${encode("PING")}`);

  assert.match(replies, /^\+PONG\r\n-ERR Protocol error.*\r\n$/);
});

test("a drain answers the commands in flight, and closes idle connections", async (context) => {
  const store = createManualStore();
  const { exchange, service } = await startResp(context, { policies: PATIENT_POLICIES }, { store });
  const idle = exchange("");
  const busy = exchange(encode("TIDEGATE.CHECK api a", "PING"));
  await until(() => store.waiting.length === 1);

  void service.drain();
  assert.equal(await idle, "");

  store.waiting[0]!.allow();
  assert.match(await busy, /\+store.*PONG/s);
});

for (const [fault, input] of [
  ["does not finish its command", "*1\r\n$4\r\nPI"],
  ["does not read its replies", encode(`PING ${"a".repeat(16_000)}`).repeat(4_000)],
] as const) {
  test(`a client that ${fault} is disconnected, and an idle one is not`, async (context) => {
    const timers = createManualTimers();
    const { address, open } = await startResp(context, {}, { timers });
    const idle = open();
    await idle("PING");

    const socket = connect(address).on("error", () => undefined);
    await once(socket, "connect");
    socket.write(input);

    await eventually(() => {
      // A command has 10 s to arrive, and so has a reply to be read.
      timers.advance(11_000);
      assert.ok(socket.destroyed);
    });
    assert.equal(await idle("PING"), "PONG");
  });
}
