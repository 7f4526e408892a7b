// The store in a Worker. It sends calls to the Durable Object of their key. Only calls that are made without a pause
// share a fetch, so no request waits for that of another. A fetch is never repeated.

import type { Decision } from "../../decisions/decision.ts";
import { OVERLOADED, unavailable } from "../../errors.ts";
import { getOrCreate } from "../../platform/collections.ts";
import { groupBy } from "../../platform/es2024.ts";
import { fnv1a } from "../../platform/fnv1a.ts";
import { messageOf } from "../../platform/message-of.ts";
import type { Policy } from "../../policy/policy.ts";
import { partsOf } from "../../ports/parts.ts";
import type { RemoteStore, RosterCounts } from "../../ports/shared-store.ts";
import type { Command, Outcome, Part } from "../../ports/store.ts";
import { microtaskScheduler } from "../../runtime/system.ts";
import { type RowCall, type RowResult, toRowCall } from "../rows/row-batch.ts";
import { readWire, writeWire } from "./object-wire.ts";

/** Sends a body to the object with this name, and returns the body of its response. */
type SendToObject = (object: string, body: string) => Promise<string>;

const OBJECT_PREFIX = "tidegate-";

/**
 * A hash spreads the keys over a fixed number of Durable Objects. Each object (counts-object.ts) runs one request at a
 * time on its own rows, so its decisions are atomic without a lock.
 *
 * For example, a list checks a user in object 3 and an organisation in object 11. `split` makes two groups of it, and
 * each is a fetch. If the organisation is denied after the user's unit was taken, take-groups.ts gives it back.
 */
export class DurableObjectStore implements RemoteStore {
  readonly isServerless = true;
  readonly isCluster = true;
  readonly restsWhenIdle = false;
  readonly busyAnswers = 0;
  readonly #objects: number;
  readonly #send: SendToObject;
  /** By object: the calls that have not been sent yet, and their results. */
  readonly #batches = new Map<string, { calls: RowCall[]; results: Promise<RowResult[]> }>();

  constructor(objects: number, send: SendToObject) {
    this.#objects = objects;
    this.#send = send;
  }

  check(part: Part): Promise<Decision> {
    return this.#add(this.nodeOf(part.policy, part.key), toRowCall("check", part));
  }

  peek(part: Part): Promise<Decision> {
    return this.#add(this.nodeOf(part.policy, part.key), toRowCall("peek", part));
  }

  run(command: Command): Promise<Outcome> {
    const { policy, key } = partsOf(command)[0]!;
    return this.#add(this.nodeOf(policy, key), command);
  }

  split<P extends Part>(parts: readonly P[]): readonly (readonly P[])[] {
    return [...groupBy(parts, ({ policy, key }) => this.nodeOf(policy, key)).values()];
  }

  ping(): Promise<void> {
    return this.#add(`${OBJECT_PREFIX}0`, { kind: "ping" });
  }

  announce(limiter: string, ttlMs: number, roster: string): Promise<RosterCounts> {
    return this.#add(`${OBJECT_PREFIX}0`, { kind: "announce", limiter, ttlMs, roster });
  }

  connecting(): undefined {}

  attach(): void {}

  detach(): void {}

  /** A key has one object under all policies. */
  nodeOf(_policy: Policy, key: string): string {
    const hash = fnv1a(key, 0x811c9dc5);
    return OBJECT_PREFIX + (((hash ^ (hash >>> 16)) >>> 0) % this.#objects);
  }

  async #add<Value>(object: string, call: RowCall): Promise<Value> {
    const batch = getOrCreate(this.#batches, object, () => {
      const calls: RowCall[] = [];
      return { calls, results: this.#sendSoon(object, calls) };
    });
    const index = batch.calls.push(call) - 1;
    const result = (await batch.results)[index]!;
    if ("error" in result) throw result.error;
    return result.value as Value;
  }

  async #sendSoon(object: string, calls: readonly RowCall[]): Promise<RowResult[]> {
    await new Promise<void>((resolve) => microtaskScheduler.afterTick(resolve));
    this.#batches.delete(object);
    try {
      return readWire(await this.#send(object, writeWire(calls))) as RowResult[];
    } catch (cause) {
      // Cloudflare sets this field if too many requests wait for the object.
      if ((cause as { overloaded?: boolean } | undefined)?.overloaded) throw OVERLOADED;
      const reason = messageOf(cause);
      throw unavailable(`the Durable Object gave no answer: ${reason}`, reason, cause);
    }
  }
}
