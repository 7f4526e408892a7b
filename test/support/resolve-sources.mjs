// Our files name each other exactly. Node's own search for them takes a quarter of the time to load a test.

import { registerHooks } from "node:module";

registerHooks({
  resolve(specifier, context, next) {
    if (!/^\.\.?\/.*\.ts$/.test(specifier)) return next(specifier, context);
    const url = new URL(specifier, context.parentURL).href;
    return { url, format: "module-typescript", shortCircuit: true };
  },
});
