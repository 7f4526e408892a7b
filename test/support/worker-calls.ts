// Calls to the processes of a fleet, and their messages.

import type {
  CheckOptions,
  CheckRequest,
  Decision,
  Held,
  KeyUsage,
  Limiter,
  Reservation,
  ReserveOptions,
  Scheduled,
} from "tidegate";

/** A request with the options of its call, as over HTTP; or a list. */
type Asked = (CheckRequest & ReserveOptions) | readonly CheckRequest[];

/** Methods of a worker: those of its limiter, and work that runs until it is ended. */
export interface WorkerCalls extends Pick<Limiter, "peek" | "settle" | "extend"> {
  usage(request: CheckRequest): Promise<KeyUsage>;
  check(asked: Asked, options?: CheckOptions): Promise<Decision>;
  reserve(asked: Asked, options?: ReserveOptions): Promise<Reservation>;
  refund(asked: Asked): Promise<Decision>;
  /** Settles, and returns whether the permit was held. */
  release(held: Held): Promise<boolean>;
  /**
   * Runs work under a permit until endWork is called with its name, or the permit is lost. Resolves when it has ended.
   */
  beginWork(request: CheckRequest, name: string): Promise<Scheduled<"done" | "lost">>;
  /** Returns whether work of this name is running. */
  isWorking(name: string): Promise<boolean>;
  endWork(name: string): Promise<void>;
  /** Closes the limiter, and connects a new one. */
  renew(): Promise<void>;
}

export type Method = keyof WorkerCalls;

/** One call, from the parent to the worker. */
export interface Ask {
  readonly id: number;
  readonly method: Method;
  readonly args: readonly unknown[];
}

/** Its answer, from the worker to the parent. */
export interface Answer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: { readonly code: string; readonly message: string };
}
