// The service releases a reservation whose caller has gone. The limiter is a fake, which answers only after that.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { Client, credentials } from "@grpc/grpc-js";
import { type TestContext, test } from "vitest";
import { ALL_PERMISSIONS, type Frontends, startFrontends } from "../frontend-support.ts";
import { PROTO_FILE, protobuf, until } from "../service-support.ts";

const REQUEST = { policy: "api", key: "a" };
const RESERVE_REQUEST = protobuf.loadSync(PROTO_FILE).lookupType("tidegate.v1.ReserveRequest");

/** Starts a call, and returns a function that leaves it and resolves when the service has noticed. */
type StartCall = (frontends: Frontends, body: object) => () => Promise<unknown>;

const overGrpc: StartCall = ({ grpcPort }, body) => {
  const client = new Client(`127.0.0.1:${grpcPort}`, credentials.createInsecure());
  const same = (bytes: Buffer) => bytes;
  const bytes = Buffer.from(RESERVE_REQUEST.encode(body).finish());
  const send = (method: string, onEnd: () => void) =>
    client.makeUnaryRequest(`/tidegate.v1.RateLimiter/${method}`, same, same, bytes, onEnd);

  const call = send("Reserve", () => {});
  return async () => {
    call.cancel();
    // These calls follow the cancellation on its connection.
    for (const _ of [1, 2]) await new Promise<void>((resolve) => send("Unknown", resolve));
    client.close();
  };
};

const overHttp =
  (path: string, wrap = (body: object) => body): StartCall =>
  ({ url }, body) => {
    const json = JSON.stringify(wrap(body));
    const head = `Host: localhost\r\nContent-Type: application/json\r\nContent-Length: ${json.length}`;
    const socket = connect(Number(new URL(url).port), "127.0.0.1").resume();
    socket.write(`POST ${path} HTTP/1.1\r\n${head}\r\n\r\n${json}`);
    return () => once(socket.end(), "close");
  };

const inBatch = overHttp("/v1/batch", (body) => ({ calls: [{ method: "reserve", body }] }));

/** Returns the arguments of the limiter's settlements after their reservation. */
async function settlementsAfterLeaving(context: TestContext, startCall: StartCall, body: object) {
  const frontends = await startFrontends(context);
  const { limiter, access, http } = frontends;
  access.update(ALL_PERMISSIONS);
  const reservation = limiter.answers.get("reserve");
  const answer = Promise.withResolvers();
  limiter.answers.set("reserve", answer.promise);

  const leave = startCall(frontends, body);
  await until(() => limiter.calls.length > 0);
  await leave();
  answer.resolve(reservation);
  // After another round trip, the answer has been handled.
  await http("POST", "/v1/peek", REQUEST);

  return limiter.calls.filter(([method]) => method === "settle").map((call) => call.slice(2));
}

test("a cancelled gRPC call gives its units and permits back", async (context) => {
  assert.deepEqual(await settlementsAfterLeaving(context, overGrpc, REQUEST), [[0]]);
});

test("so does an HTTP request whose connection has closed", async (context) => {
  assert.deepEqual(await settlementsAfterLeaving(context, overHttp("/v1/reserve"), REQUEST), [[0]]);
});

test("a call in a batch keeps its estimate, because its work may have run", async (context) => {
  assert.deepEqual(await settlementsAfterLeaving(context, inBatch, REQUEST), [[]]);
});

test("a reservation stays if its caller has the id", async (context) => {
  assert.deepEqual(await settlementsAfterLeaving(context, overGrpc, { ...REQUEST, id: "i" }), []);
  assert.deepEqual(await settlementsAfterLeaving(context, inBatch, { ...REQUEST, newId: "i" }), []);
});
