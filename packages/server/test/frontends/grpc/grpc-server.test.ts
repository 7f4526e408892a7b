// The settings of the gRPC port that differ from those of the other ports.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { test } from "vitest";
import { startGrpcServer } from "../../../src/frontends/grpc/grpc-server.ts";
import { createFrontendContext } from "../../frontend-support.ts";
import { createManualTimers } from "../../service-support.ts";

const MINUTE_MS = 60_000;
const EMPTY_MESSAGE = Buffer.alloc(5);

test("a gRPC connection is closed after five to six minutes", async (context) => {
  const timers = createManualTimers();
  const { options } = createFrontendContext(context, { timers });
  const anyFreePort = { name: "a test", setting: "port", host: "127.0.0.1", port: 0 };
  const server = await startGrpcServer(options, anyFreePort);
  context.onTestFinished(() => server.drain!(0));

  const session = connect(`http://127.0.0.1:${server.address!.port}`);
  context.onTestFinished(() => session.destroy());
  const closed = once(session, "close");

  // If the server has sent GOAWAY, it arrives before the end of this call.
  const roundTrip = () => {
    const call = session.request({
      ":method": "POST",
      ":path": "/tidegate.v1.RateLimiter/CheckLimit",
      "content-type": "application/grpc",
    });
    return once(call.end(EMPTY_MESSAGE).resume(), "close");
  };
  await roundTrip();

  timers.advance(5 * MINUTE_MS);
  await roundTrip();
  assert.equal(session.closed, false);

  timers.advance(MINUTE_MS);
  await closed;
});
