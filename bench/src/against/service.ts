// The command `tidegate` of the checkout in BENCH_CHECKOUT, with Tidegate's packages of that checkout. Other packages
// come from this checkout, so nothing needs to be installed there.

import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";
import { entryPointOf, lendPackages } from "./checkout.ts";

const checkout = process.env.BENCH_CHECKOUT!;
lendPackages(checkout);

registerHooks({
  resolve(specifier, context, next) {
    const own = /^tidegate(?:-(\w+))?(\/.*)?$/.exec(specifier);
    if (own !== null) return next(entryPointOf(checkout, `.${own[2] ?? ""}`, own[1]), context);
    return next(specifier, context);
  },
});
await import(pathToFileURL(`${checkout}/packages/server/bin/tidegate.js`).href);
