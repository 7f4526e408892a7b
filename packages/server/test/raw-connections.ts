// A service under manual timers, and raw connections to each of its ports. Its only caller has the token "shop".

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import type { Server } from "node:http";
import { connect } from "node:net";
import { httpTransport } from "tidegate/gossip";
import { eventually } from "tidegate-test-support/eventually";
import type { TestContext } from "vitest";
import { hashToken } from "../src/access/token.ts";
import { accepted, load, POLICIES } from "./config/support.ts";
import { answerOf, connectRaw } from "./net/http2/raw-client.ts";
import { createManualTimers, startTestService, until } from "./service-support.ts";

const ACCESS = `access: { callers: { shop: { tokenHash: "${hashToken("shop")}", permissions: [check] } } }`;
const PORTS = `
ports: { http: 0, grpc: 0, admin: 0 }
resp: { port: 0 }
coordination: gossip
`;
const SECRET = "a-secret-of-this-test";
const PEERS = `peers: { port: 0, members: ["127.0.0.1:1"], secret: ${SECRET} }\n`;

/** On this channel, node:http announces each request with its server. */
const REQUEST_START = "http.server.request.start";

/** Starts a service with all its ports. `open` and `openGrpc` make raw connections to it. */
export async function startWithAllPorts(
  context: TestContext,
  { needsToken = true, extraYaml = "" } = {},
) {
  subscribe(REQUEST_START, disableHttpTimeouts);
  context.onTestFinished(() => {
    unsubscribe(REQUEST_START, disableHttpTimeouts);
  });

  const access = needsToken ? ACCESS : "";
  const timers = createManualTimers();
  const configuration = accepted(await load(POLICIES + PORTS + PEERS + access + extraYaml));
  const { service } = await startTestService(context, configuration, { timers });

  // The connections end first. With manual timers, the service would wait for them for ever.
  const ends: (() => void)[] = [];
  context.onTestFinished(() => {
    for (const end of ends) end();
  });

  /** Connects to a port. `ask()` resolves to the first bytes that come back, or to "closed". */
  const open = async (name: keyof typeof service.addresses) => {
    const socket = connect(service.addresses[name]!).on("error", () => undefined);
    ends.push(() => socket.destroy());
    await once(socket, "connect");
    const closed = new Promise<string>((resolve) => socket.on("close", () => resolve("closed")));
    const ask = (text: string | Buffer) => {
      socket.write(text);
      return Promise.race([
        closed,
        new Promise<string>((resolve) => socket.once("data", (bytes) => resolve(String(bytes)))),
      ]);
    };
    return { socket: socket.resume(), closed, ask };
  };

  const openGrpc = async () => {
    const client = await connectRaw(context, service.addresses.grpc.port);
    ends.push(() => client.socket.destroy());
    const statusOf = async (id: number) => {
      await until(() => answerOf(client, id).status !== undefined);
      return answerOf(client, id).status;
    };
    return Object.assign(client, { statusOf });
  };

  return { service, timers, open, openGrpc };
}

/**
 * The timeouts of node:http ignore the manual timers, and could close a connection before the service does. For
 * example, a busy machine needs more than the 5 s of a peer's request to read 35 MB.
 */
function disableHttpTimeouts(message: unknown): void {
  const { server } = message as { server: Server };
  Object.assign(server, { headersTimeout: 0, requestTimeout: 0, keepAliveTimeout: 0 });
}

/** Returns a gossip message with a valid signature. Another service with the same secret sends it to a recorder. */
export async function recordSignedMessage(context: TestContext): Promise<Buffer> {
  const messages: Uint8Array[] = [];
  const recorder = await httpTransport({ listen: "127.0.0.1:0", members: ["sender:1"] });
  context.onTestFinished(() => recorder.close());
  recorder.open((message) => messages.push(message), 65_536);
  const peers = `peers: { port: 0, members: ["${recorder.address}"], advertise: "sender:1", secret: ${SECRET} }\n`;
  const yaml = `${POLICIES}${PORTS}${peers}`;
  await startTestService(context, accepted(await load(yaml)));
  return Buffer.from(await eventually(() => messages[0] ?? assert.fail()));
}
