// The interface through which the store talks to Redis. Each kind of client has an adapter that implements it.

import type { Warning } from "../../ports/telemetry.ts";
import { outsideRequest } from "../../runtime/outside-request.ts";

/** Sends the store's commands through any client. An adapter leaves out the methods that its client cannot support. */
export interface RedisCommands {
  /** Whether keys of different slots may be on different servers. */
  readonly cluster: boolean;
  /** Whether all commands for a server use one connection, in order, even those without a key, such as WAIT. */
  readonly ordered: boolean;
  /** Whether there is no connection to keep, and the process may stop between two requests. */
  readonly isServerless?: boolean;
  /** Whether commands such as DEL are wrapped in a script. A proxy then does not divide their keys among servers. */
  readonly sendsOnlyScripts?: boolean;

  /** Returns the name of a slot's server, or "" if it is unknown. Only in a Cluster. */
  nodeOf?(slot: number): string;
  /**
   * Sends a command to the server that has `key`.
   * @param waitMs longest wait for a connection; the command is not sent later. The option `send` ignores it.
   */
  send(key: string, args: string[], waitMs: number): Promise<unknown>;
  /** Like `send`, but the strings of the reply are Buffers. Without it, the script does not pack its reply. */
  sendForBytes?: RedisCommands["send"] | undefined;
  /**
   * For the option `replicas`, under which a WAIT follows each call, so that replicas confirm its writes. If a Cluster
   * redirects or repeats a call, it runs after its WAIT, and maybe on another node. The adapter then runs `step`, which
   * sends a new WAIT.
   */
  afterRepeat?(step: AfterRepeat): void;
  /** Holds back commands until the returned function is called. Each connection then writes its own at once. */
  holdWrites?(): () => void;

  /** Closes the connection. Left out if the application owns the client. */
  close?(): void;
  /**
   * Resolves when the client has a connection, and Redis the script; rejects if that fails.
   * @param ping sends a command. Some clients connect only then, and reject it until they have connected.
   */
  whenReady?(ping: () => Promise<void>): Promise<void>;
  /** Reports events of the connection, until the returned function is called. */
  watch?(events: ConnectionEvents): () => void;
}

/**
 * Whether the client names the node of each slot, so that each node can have its own pings and circuit breaker. That is
 * more than `cluster`: an adapter also sets that if its keys may be on several servers that it cannot see.
 */
export function namesClusterNodes(commands: RedisCommands): boolean {
  return commands.cluster && commands.nodeOf !== undefined;
}

/** `send` reaches the node that has answered the call. `waitMs` is that of the call. */
export type AfterRepeat = (
  send: (args: string[]) => Promise<unknown>,
  waitMs: number,
) => Promise<void>;

export interface ConnectionEvents {
  /** An open connection was closed, as after Redis' `timeout`. The client opens a new one. */
  lost(): void;
  onWarning(warning: Warning): void;
}

/**
 * Changes `commands` so that they send outside the async context of the present request. A call has the keys of many
 * requests, so a tracer must not attribute it to one of them.
 */
export function sendOutsideRequests<Commands extends RedisCommands>(commands: Commands): Commands {
  for (const name of ["send", "sendForBytes"] as const) {
    const send = commands[name]?.bind(commands);
    if (send !== undefined) commands[name] = (...args) => outsideRequest(() => send(...args));
  }
  return commands;
}

/** Sent in place of an abandoned command, because ioredis expects one reply for each. */
export const NO_OP_COMMAND = "*1\r\n$4\r\nPING\r\n";
