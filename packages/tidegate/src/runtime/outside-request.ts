// Tracers and loggers keep the present request in an AsyncLocalStorage, and all work that it starts inherits it. A
// batch would put the keys of other users into one user's trace, and probes would add spans to it long after its end.

import { nodeModule } from "../platform/node-module.ts";

/**
 * The symbols under which the versions of Node keep the context of an AsyncResource. If a later version uses another
 * name, the scope below keeps the context in which this module was imported.
 */
const CONTEXT_SYMBOLS = ["kResourceStore", "kAsyncLocalStorageContext", "context_frame"];

const emptyScope = /* @__PURE__ */ createEmptyScope();

/** Runs shared or background work without the caller's context. Code that awaits the result keeps its own. */
export function outsideRequest<Result>(work: () => Result): Result {
  return emptyScope === undefined ? work() : emptyScope.runInAsyncScope(work);
}

/** Returns a scope that belongs to no request; undefined outside Node. */
function createEmptyScope() {
  const hooks = nodeModule("async_hooks");
  if (hooks === undefined) return undefined;
  const scope = new hooks.AsyncResource("Tidegate", { requireManualDestroy: true });

  // The scope inherits the present context, and frameworks load a route's modules within its first request. Node has
  // no call that leaves all storages, so delete the context from the scope.
  for (const symbol of Object.getOwnPropertySymbols(scope)) {
    if (CONTEXT_SYMBOLS.includes(symbol.description ?? "")) Reflect.deleteProperty(scope, symbol);
  }
  return scope;
}
