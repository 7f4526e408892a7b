// The list in Redis of the nodes that share it. Each node renews its entry with a heartbeat. While a dashboard is
// watching, each also stores its report, a JSON document about its state and traffic.
//
// A silent node leaves that list after a minute, although it may still owe units of an outage. So the nodes of the
// service are also in a second list, the payers, which a bill must wait for.

import { sleep, type Timers } from "../base/timers.ts";
import type { AdminKeyspace } from "./admin-keyspace.ts";
import {
  MAX_DEBT_AGE_MS,
  type OwnNode,
  type Payers,
  type PeerAnswers,
  POLL_MS,
} from "./cluster.ts";
import { HEARTBEAT, LIST_PAYERS, REMOVE_NODES, WATCH_NODES } from "./lua/scripts.ts";

const HEARTBEAT_EVERY_MS = 10_000;
/** A node without a heartbeat stays on the list for this long. */
const NODE_TTL_MS = 60_000;
const BOTH_LISTS = ["nodes", "payers"];

/** After a call of reports(), all nodes store their reports for this long. */
const WATCH_TTL_MS = 30_000;
const REPORT_EVERY_MS = 1_000;
const REPORT_TTL_MS = 5_000;
/** If the watch has just begun, the other nodes need a moment for their first report. */
const FIRST_REPORT_RETRIES = 6;

type ReportingNode = Pick<OwnNode, "name" | "report" | "owesSinceMs">;

export class NodeList implements Payers {
  readonly #keyspace: AdminKeyspace;
  readonly #node: ReportingNode;
  readonly #timers: Timers;
  #heartbeatAtMs = Number.NEGATIVE_INFINITY;
  #reportAtMs = Number.NEGATIVE_INFINITY;
  #hasLeft = false;
  /** All nodes, as of the last contact with Redis. */
  #nodeNames: readonly string[] = [];

  constructor(keyspace: AdminKeyspace, node: ReportingNode, timers: Timers) {
    this.#keyspace = keyspace;
    this.#node = node;
    this.#timers = timers;
  }

  /** Stores the report and the heartbeat of this node, if they are due. */
  async announce(isWatched: boolean): Promise<void> {
    const { name, report, owesSinceMs } = this.#node;
    const keyspace = this.#keyspace;
    const nowMs = this.#timers.now();

    if (isWatched && nowMs - this.#reportAtMs >= REPORT_EVERY_MS) {
      this.#reportAtMs = nowMs;
      const json = await report();
      await keyspace.send("SET", keyspace.key(`report:${name}`), json, "PX", REPORT_TTL_MS);
    }

    const heartbeatEveryMs = isWatched ? REPORT_EVERY_MS : HEARTBEAT_EVERY_MS;
    if (!this.#hasLeft && nowMs - this.#heartbeatAtMs >= heartbeatEveryMs) {
      this.#heartbeatAtMs = nowMs;
      const asPayer = owesSinceMs === undefined ? [] : [MAX_DEBT_AGE_MS, owesSinceMs() ?? ""];
      this.#nodeNames = await keyspace.runScript(HEARTBEAT, BOTH_LISTS, [
        name,
        NODE_TTL_MS,
        ...asPayer,
      ]);
    }
  }

  /** Ends the heartbeats, and removes this node. It stays a payer if it owes units. */
  async leave(): Promise<void> {
    const { name, owesSinceMs } = this.#node;
    this.#hasLeft = true;
    const lists = owesSinceMs?.() === undefined ? BOTH_LISTS : ["nodes"];
    await this.#keyspace.runScript(REMOVE_NODES, lists, [name]);
  }

  async list(): Promise<Map<string, number>> {
    const reply = await this.#keyspace.runScript<string[]>(LIST_PAYERS, BOTH_LISTS, []);
    const payers = new Map<string, number>();
    for (let index = 0; index < reply.length; index += 2)
      payers.set(String(reply[index]), Number(reply[index + 1]));
    return payers;
  }

  async forget(names: readonly string[]): Promise<void> {
    await this.#keyspace.runScript(REMOVE_NODES, BOTH_LISTS, names);
  }

  /** Starts or renews the watch, and returns the reports of the other nodes. */
  async reports(): Promise<PeerAnswers<string>> {
    let wasWatched: number;
    try {
      [wasWatched, this.#nodeNames] = await Promise.all([
        this.#keyspace.runScript<number>(WATCH_NODES, ["head", "watched"], [WATCH_TTL_MS]),
        this.#keyspace.send<string[]>("ZRANGE", this.#keyspace.key("nodes"), 0, -1),
      ]);
    } catch (error) {
      if (this.#nodeNames.length === 0) throw error;
      // Without Redis, the other nodes are unknown, not gone.
      return new Map(this.#otherNodes().map((name) => [name, undefined]));
    }
    return this.#readReports(this.#otherNodes(), wasWatched === 0 ? FIRST_REPORT_RETRIES : 0);
  }

  #otherNodes(): string[] {
    return this.#nodeNames.filter((name) => name !== this.#node.name);
  }

  async #readReports(names: readonly string[], retries: number): Promise<PeerAnswers<string>> {
    if (names.length === 0) return new Map();

    const keyNames = names.map((name) => `report:${name}`);
    let reports = await this.#keyspace.get(keyNames);
    for (let retry = 0; retry < retries && reports.includes(null); retry += 1) {
      await sleep(POLL_MS, this.#timers);
      reports = await this.#keyspace.get(keyNames);
    }
    return new Map(names.map((name, index) => [name, reports[index] ?? undefined]));
  }
}
