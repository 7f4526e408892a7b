// The messages of gossip, which pass between nodes of different versions. record() captures those of two nodes of this
// version, while one of them takes the units of story.ts. read() proves that this version accepts and decodes the
// messages of any version.

import assert from "node:assert/strict";
import { createLimiter } from "tidegate";
import { gossip } from "tidegate/gossip";
import type { InternalTelemetry } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import type { Scope } from "tidegate-test-support/suite-scope";
import { readMessage } from "../../../packages/tidegate/src/coordination/gossip/wire/read-message.ts";
import type { StoredFormat } from "./format.ts";
import { DIVISIBLE, expectCounts, runningClock, writeCounts } from "./story.ts";

export const SECRET = "the secret of the samples";
/** A message of gossip ends with its signature. */
const SIGNATURE_BYTES = 32;

interface PeerOptions {
  readonly address: "a" | "b";
  /** Gets the messages that the node sends. */
  readonly send?: (message: Uint8Array) => void;
  readonly telemetry?: InternalTelemetry;
}

/** Starts one of two nodes. The caller carries its messages. */
export function openPeer(context: Scope, { address, send = () => {}, telemetry }: PeerOptions) {
  const { promise: opened, resolve } = Promise.withResolvers<(message: Uint8Array) => void>();
  const transport = {
    address,
    members: () => ["a", "b"],
    open: resolve,
    send: (_: string, message: Uint8Array) => send(message.slice()),
    close() {},
  };

  const limiter = createLimiter({
    coordination: "gossip",
    gossip: gossip({ transport, secret: SECRET, interval: "10ms" }),
    policies: DIVISIBLE,
    clock: runningClock(),
    ...(telemetry && { telemetry }),
  });
  context.onTestFinished(() => limiter.close());

  return { limiter, receive: (message: Uint8Array) => opened.then((receive) => receive(message)) };
}

/** The messages from "a" to "b", in Base64. */
export const gossipMessages: StoredFormat<string[]> = {
  async record(context) {
    const messages: string[] = [];
    const a = openPeer(context, {
      address: "a",
      send(message) {
        messages.push(Buffer.from(message).toString("base64"));
        b.receive(message);
      },
    });
    const b = openPeer(context, { address: "b", send: (message) => void a.receive(message) });

    await Promise.all([a.limiter.ping(), b.limiter.ping()]);
    await writeCounts(a.limiter);
    await eventually(() => expectCounts(b.limiter));
    return [...messages];
  },
  async read(context, messages) {
    const rejected: unknown[] = [];
    const gossiped: InternalTelemetry["gossiped"] = ({ reason }) => {
      if (reason) rejected.push(reason);
    };
    const b = openPeer(context, { address: "b", telemetry: { gossiped } });

    for (const message of messages) await b.receive(Buffer.from(message, "base64"));
    assert.deepEqual(rejected, []);

    // A node ignores the counts in replayed messages, so decode them here. The sample `gossipFiles` shows that it
    // applies counts in the same layout.
    const decoded = messages.map(decodeMessage);
    assert.ok(decoded.every(({ header }) => header.address === "a" && header.to === "b"));

    const countsOfAnn = decoded
      .flatMap(({ deltas }) => deltas.flatMap(({ registers }) => registers))
      .flatMap(({ names, units }) => (names?.key === "ann" ? `${names.policy} ${units}` : []));
    // writeCounts() takes 3 units under each policy.
    assert.deepEqual(
      new Set(countsOfAnn),
      new Set(["bucket 3", "fixed 3", "sliding 3", "month 3"]),
    );
  },
};

function decodeMessage(base64: string) {
  return readMessage(Buffer.from(base64, "base64").subarray(0, -SIGNATURE_BYTES));
}
