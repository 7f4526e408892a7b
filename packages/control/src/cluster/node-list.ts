// The list in Redis of the nodes that share it. Each node renews its entry with a heartbeat. While a dashboard is
// watching, each also stores its report, a JSON document about its state and traffic.
//
// The heartbeats of the service also update the record of possible losses, so that it needs no calls of its own.

import { sleep, type Timers } from "../base/timers.ts";
import type { AdminKeyspace } from "./admin-keyspace.ts";
import { type OwnNode, type PeerAnswers, POLL_MS, type StoredLosses } from "./cluster.ts";
import { HEARTBEAT, LIST_LOSSES, WATCH_NODES } from "./lua/scripts.ts";

const HEARTBEAT_EVERY_MS = 10_000;
/** A node without a heartbeat stays on the list for this long. */
const NODE_TTL_MS = 60_000;
/** The record of losses has the name under which Tidegate 0.3 has listed its nodes. */
const KEYS = ["nodes", "payers", "kept-since"];

/** After a call of reports(), all nodes store their reports for this long. */
const WATCH_TTL_MS = 30_000;
const REPORT_EVERY_MS = 1_000;
const REPORT_TTL_MS = 5_000;
/** If the watch has just begun, the other nodes need a moment for their first report. */
const FIRST_REPORT_RETRIES = 6;

type ReportingNode = Pick<OwnNode, "name" | "report" | "listLossNews">;

export class NodeList {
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
    const { name, report } = this.#node;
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
      await this.#sendHeartbeat({ isLeaving: false });
    }
  }

  /** Ends the heartbeats, and removes this node. */
  leave(): Promise<void> {
    this.#hasLeft = true;
    return this.#sendHeartbeat({ isLeaving: true });
  }

  async #sendHeartbeat({ isLeaving }: { isLeaving: boolean }): Promise<void> {
    const news = this.#node.listLossNews?.({ isLeaving });
    const args = [this.#node.name, NODE_TTL_MS, String(isLeaving)];
    if (news !== undefined) args.push(JSON.stringify(news));
    this.#nodeNames = await this.#keyspace.runScript(HEARTBEAT, KEYS, args);
    news?.confirm();
  }

  async losses(fromMs: number): Promise<StoredLosses> {
    const reply = await this.#keyspace.runScript<[string, string[]]>(LIST_LOSSES, KEYS, [fromMs]);
    const [keptSince, scored] = reply;
    const entries = [];
    for (let index = 0; index < scored.length; index += 2) {
      entries.push({ text: scored[index]!, atMs: Number(scored[index + 1]) });
    }
    return { keptSinceMs: keptSince === "" ? undefined : Number(keptSince), entries };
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
