// Lets a caller stop waiting for a call, with an AbortSignal.

import type { CallOptions } from "../limiter.ts";
import { type CallName, validateCallOptions } from "../policy/request.ts";
import type { Awaitable } from "../ports/awaitable.ts";

/**
 * Validates the options of a call, and runs it unless their signal has aborted. If that aborts later, the promise
 * rejects at once, but the call continues.
 */
export function runCall<T>(
  name: CallName,
  options: CallOptions | undefined,
  call: () => Awaitable<T>,
): Promise<T> {
  try {
    validateCallOptions(name, options);
    const signal = options?.signal;
    signal?.throwIfAborted();
    return untilAborted(Promise.resolve(call()) as Promise<T>, signal);
  } catch (error) {
    return Promise.reject(error);
  }
}

/** Settles like `work`, or rejects with the signal's reason if that aborts first. */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    work.then(resolve, reject).finally(onAbort(signal, () => reject(signal.reason)));
  });
}

/** The calls of a signal share one listener, because adding a listener takes as long as searching all others. */
const callbacksOf = new WeakMap<AbortSignal, Set<() => void>>();

function callBack(this: AbortSignal): void {
  for (const callback of callbacksOf.get(this)!) callback();
}

/** Calls `callback` if the signal aborts before the returned function is called. */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const callbacks = callbacksOf.get(signal) ?? new Set();
  callbacksOf.set(signal, callbacks.add(callback));
  signal.addEventListener("abort", callBack, { once: true });
  return () => {
    callbacks.delete(callback);
    if (callbacks.size === 0) signal.removeEventListener("abort", callBack);
  };
}
