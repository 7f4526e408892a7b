// The connections of all ports share one memory budget, here 16 MiB. If it is exceeded, a connection is cut. If the
// unauthenticated ones hold more than a quarter of it, that is the oldest of them. Otherwise it is an anonymous caller
// before a named one, and among equals the one with the most memory times idle time. Each connection also counts 12 KiB
// for itself, so holdings of exactly 16 MiB do not fit.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { Server, type Socket } from "node:net";
import { test } from "vitest";
import { type Connection, RANK, type Rank } from "../../src/net/connection.ts";
import { ConnectionBudget } from "../../src/net/connection-budget.ts";
import { createManualTimers } from "../service-support.ts";

const MIB = 1_048_576;

/** A budget for two ports, with sockets that only record their end. */
function createBudget(maxBytes = 16 * MIB) {
  const timers = createManualTimers();
  const budget = new ConnectionBudget(timers, maxBytes);
  const servers = [new Server(), new Server()];
  const connections: Connection[] = [];
  for (const server of servers) {
    budget.watch(server, { needsNoToken: () => true }, (connection) =>
      connections.push(connection),
    );
  }

  /** The names of the connections that were cut, in order. */
  const cut: string[] = [];
  /** Opens a connection that holds these bytes. The ports take turns. */
  const open = (name: string, rank: Rank, heldBytes = 0) => {
    const parts = {
      readableLength: 0,
      writableLength: 0,
      bytesWritten: 0,
      destroy: () => cut.push(name),
    };
    const socket = Object.assign(new EventEmitter(), parts) as unknown as Socket;
    servers[connections.length % 2]!.emit("connection", socket);
    const connection = connections.at(-1)!;
    budget.trust(socket, rank);
    connection.protocol = { heldBytes };
    connection.measureMemory();
    return connection;
  };

  return { timers, budget, cut, open };
}

test("the oldest unauthenticated connections are cut first, however large a caller is", () => {
  const { budget, cut, open } = createBudget();
  open("caller", RANK.named, 8 * MIB);

  // Only seven of these fit beside the caller.
  for (let index = 0; index < 9; index += 1) {
    open(`unauthenticated ${index}`, RANK.unauthenticated, MIB);
  }

  assert.deepEqual(cut, ["unauthenticated 0", "unauthenticated 1"]);
  assert.equal(budget.shedCounts.connections, 2);
});

test("if callers fill the budget, a newcomer replaces the largest, anonymous ones first", () => {
  const { cut, open } = createBudget();
  open("small", RANK.named, 3 * MIB);
  open("large", RANK.named, 10 * MIB);
  open("anonymous", RANK.anonymous, 2 * MIB);
  assert.deepEqual(cut, []);

  open("newcomer", RANK.unauthenticated, MIB);
  assert.deepEqual(cut, ["anonymous"]);

  open("next", RANK.unauthenticated, 2 * MIB);
  assert.deepEqual(cut, ["anonymous", "large"]);
});

test("an idle caller is cut before a larger one that is active", () => {
  const { timers, cut, open } = createBudget();
  const active = open("active", RANK.named, 10 * MIB);
  open("idle", RANK.named, 5 * MIB);
  timers.advance(5_000);
  active.afterRead(1);

  open("newcomer", RANK.unauthenticated, MIB);

  assert.deepEqual(cut, ["idle"]);
});

test("until cut connections have closed, only named callers may send large chunks", () => {
  const { cut, open } = createBudget();
  // Its memory exceeds half of the budget, which is then congested: a chunk may have 2,048 bytes at most.
  const large = open("large", RANK.anonymous, 10 * MIB);
  large.cut();
  const chunk = Buffer.alloc(10_000);

  open("named", RANK.named).beforeRead(chunk);
  open("small", RANK.unauthenticated).beforeRead(chunk.subarray(0, 500));
  open("early", RANK.anonymous).beforeRead(chunk);
  large.socket.emit("close");
  open("late", RANK.anonymous).beforeRead(chunk);

  assert.deepEqual(cut, ["large", "early"]);
});

test("a closed connection returns its bytes", () => {
  const { cut, open } = createBudget();
  for (let index = 0; index < 10; index += 1) {
    const connection = open("caller", RANK.named, 10 * MIB);
    connection.socket.emit("close");
    // A late measurement must not count the bytes again.
    connection.measureMemory();
  }

  assert.deepEqual(cut, []);
});

test("all ports together have 16,000 connections, however large the budget is", () => {
  const { cut, open } = createBudget(1_024 * MIB);

  for (let index = 0; index < 16_002; index += 1) open(`${index}`, RANK.unauthenticated);

  assert.deepEqual(cut, ["0", "1"]);
});
