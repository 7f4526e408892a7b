// The HTTP port stops while a request is on its way. The socket is real, because the request must wait in the kernel.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect } from "node:net";
import { test } from "vitest";
import { createServer } from "../../../src/frontends/http/http-server.ts";
import { createFrontendContext } from "../../frontend-support.ts";
import { createManualTimers } from "../../service-support.ts";

const REQUEST = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

test("a drain answers a request that arrived while the process was busy", async (context) => {
  const timers = createManualTimers();
  const { options } = createFrontendContext(context, { timers });
  const { server, drain } = createServer(options, (_, response) => response.end());
  context.onTestFinished(() => drain(0));
  await once(server.listen(0, "127.0.0.1"), "listening");

  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  socket.write(REQUEST);
  await once(socket, "data");
  await new Promise(setImmediate);

  // The wait for requests ends before the event loop has read this one.
  const drained = drain(10_000);
  socket.write(REQUEST);
  timers.advance(200);

  const [answer] = await once(socket, "data");
  assert.match(String(answer), /^HTTP\/1.1 200/);
  await drained;
});
