// The command `tidegate` of the checkout in BENCH_CHECKOUT, with the library of that checkout. Other packages come from
// this checkout, so nothing needs to be installed there.

import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";
import { doorOf } from "./checkout.ts";

const checkout = process.env.BENCH_CHECKOUT!;

registerHooks({
  resolve(specifier, context, next) {
    if (/^tidegate(\/|$)/.test(specifier)) {
      return next(doorOf(checkout, specifier.replace("tidegate", ".")), context);
    }
    try {
      return next(specifier, context);
    } catch {
      return next(specifier, { ...context, parentURL: import.meta.url });
    }
  },
});
await import(pathToFileURL(`${checkout}/packages/server/bin/tidegate.js`).href);
