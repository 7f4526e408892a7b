// The causes of network faults, for every store that has a server.
//
// The store connects through a proxy, which can refuse, delay, drop or cut its traffic. A piece is one chunk of data
// that the proxy gets from a client. A test can wait for a certain piece, so that a fault hits exactly one call.

import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { Causes } from "./suite.ts";

const ANY_PIECE = /^/;

/**
 * Starts a proxy in front of a server.
 * @param commit matches the message that makes a check of the key "unanswered" count.
 */
export async function startNetwork(context: Scope, target: number, commit = /unanswered/) {
  let pieces = 0;
  /** What to do at the next piece that matches. */
  let trigger: { pattern: RegExp; action(): unknown } | undefined;
  const proxy = await startFaultProxy({
    target,
    heard(piece) {
      pieces += 1;
      if (!trigger?.pattern.test(piece.toString("latin1"))) return;
      const { action } = trigger;
      trigger = undefined;
      action();
    },
  });
  context.onTestFinished(() => proxy.stop());

  let { port } = proxy;
  return {
    proxy,
    address: () => `127.0.0.1:${port}`,
    /** Lets later stores connect directly. The proxy runs in this process, so it stands still during a long tick. */
    bypass() {
      port = target;
    },
    commit,
    /** How many pieces of data the clients have sent. */
    pieces: () => pieces,
    heal: () => proxy.turn({ kind: "pass" }),
    /** Runs `action` once, before the next matching piece of a client is forwarded. */
    onNext(action: () => unknown, pattern = ANY_PIECE) {
      trigger = { pattern, action };
    },
  };
}

export type Network = Awaited<ReturnType<typeof startNetwork>>;

/** Makes the store as slow as a distant one. */
const delay = ({ proxy }: Network) => proxy.turn({ kind: "delay", ms: 20 });

async function refuse({ proxy, heal }: Network) {
  await proxy.turn({ kind: "refuse" });
  return { reason: /ECONNREFUSED.*check .* url/i, repair: heal };
}

/** How to cause each fault. faults.ts says what each must return. */
export const NETWORK_CAUSES = {
  // Outages: each returns the reason that the warning must give, and its repair.
  down: refuse,
  frozenProcess: refuse,
  async moved({ proxy, heal }) {
    await proxy.turn({ kind: "drop", percent: 100 });
    return { reason: /answer|connection/i, repair: heal };
  },

  // Trouble with a connection
  async slowStart({ proxy, heal }) {
    await proxy.turn({ kind: "delay", ms: 250 });
    return heal;
  },
  busyStart: ({ bypass }) => bypass(),
  paused: ({ proxy, onNext }) => onNext(() => proxy.disconnect()),
  lostAnswer({ proxy, onNext, commit, heal }) {
    // Cut off the reply to the check, and heal the network as soon as the client sends again.
    const cutReply = () => {
      onNext(heal);
      return proxy.turn({ kind: "cut" });
    };
    onNext(cutReply, commit);
  },

  // Load and contention
  slow: delay,
  flood: ({ bypass }) => bypass(),
  hotKey: delay,
  withinLimit: delay,

  // Use of resources: each returns a function that reads a counter.
  idle: ({ pieces }) => pieces,
  reopened:
    ({ proxy }) =>
    () =>
      proxy.connections,
} satisfies Partial<Causes<Network>>;
