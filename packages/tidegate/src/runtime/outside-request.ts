// Tracers and loggers keep the present request in an AsyncLocalStorage, and all work that it starts inherits it. A
// batch would put the keys of other users into one user's trace, and probes would add spans to it long after its end.

import { nodeModule } from "../platform/node-module.ts";

/** Where the versions of Node keep a resource's stores. Under another name, the context of the import stays. */
const STORE_SYMBOLS = ["kResourceStore", "kAsyncLocalStorageContext", "context_frame"];

function createScope() {
  const hooks = nodeModule("async_hooks");
  const scope = hooks && new hooks.AsyncResource("Tidegate", { requireManualDestroy: true });
  // Frameworks load a route's modules within its first request, and Node has no call that leaves all storages.
  for (const symbol of Object.getOwnPropertySymbols(scope ?? {}))
    if (STORE_SYMBOLS.includes(symbol.description!)) Reflect.deleteProperty(scope!, symbol);
  return scope;
}

const scope = /* @__PURE__ */ createScope();

/** Runs shared or background work without the caller's context. Code that awaits the result keeps its own. */
export function outsideRequest<Result>(work: () => Result): Result {
  return scope === undefined ? work() : scope.runInAsyncScope(work);
}
