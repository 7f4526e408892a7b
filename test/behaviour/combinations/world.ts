// A world runs a history: nodes of the library, or a service with its frontends.

import type { CoordinationName, Cost, Held, KeyUsage, Limiter, Reservation } from "tidegate";
import type { Change, Policies, Request } from "./draw-history.ts";
import type { Answer } from "./model/model.ts";

/** A way to make calls. A limiter is one. */
export interface Frontend extends Partial<Pick<Limiter, "schedule">> {
  readonly name: string;
  /** Whether it can express a call that it has. Default: yes. */
  can?(requests: readonly Request[], id: string | undefined): boolean;
  /** Whether it gets every call that it can express, because those are rare. */
  readonly isPreferred?: boolean;
  check?(requests: Request | Request[], options: { id?: string | undefined }): Promise<Answer>;
  /** A check with `chargeDenied`. */
  charge?(requests: Request | Request[]): Promise<Answer>;
  peek?(request: Request): Promise<Answer>;
  usage?(request: Request): Promise<Pick<KeyUsage, "limits" | "plan">>;
  reserve?(
    requests: Request | Request[],
    options: { id?: string | undefined; ttl: `${number}ms` },
  ): Promise<Answer & Pick<Reservation, "id" | "ttlMs">>;
  settle?(held: Held, used: Cost | undefined): Promise<{ readonly settled: boolean }>;
  extend?(held: Held): Promise<boolean>;
  refund?(request: Request): Promise<unknown>;
  reset?(request: Request): Promise<unknown>;
  block?(request: Request, duration: `${number}ms`): Promise<unknown>;
}

export interface World {
  readonly frontends: readonly Frontend[];
  nowMs(): number;
  pass(ms: number): Promise<void>;
  /** Waits for a call and for its work in the background. Time passes if the call waits for it. */
  finish<Result>(call: Promise<Result>): Promise<Result>;
  /** Makes the store lose the next settlement. Resolves when another one arrives. */
  loseSettlement?: (() => Promise<void>) | undefined;
  /** Returns the number of writes to Redis so far. */
  countWrites?: (() => Promise<number>) | undefined;
  change(change: Change): Promise<void>;
  close(): Promise<void>;
}

export type SlotOf = (request: { readonly policy: string; readonly key: string }) => string;

/** As in a Redis Cluster, or in Durable Objects. */
export const slotByKey: SlotOf = ({ key }) => key;
/** As in keyValueStore(). */
export const slotByPolicyAndKey: SlotOf = ({ policy, key }) => `${policy}:${key}`;

export interface WorldKind {
  readonly coordination: CoordinationName;
  readonly nodes: number;
  /** Whether `schedule` can wait on the world's clock. */
  readonly canWait: boolean;
  /** Set if the store splits a list. Requests with the same result share a slot, which decides them as one. */
  readonly slotOf?: SlotOf | undefined;
  open(policies: Policies, seed: number): Promise<World>;
}
