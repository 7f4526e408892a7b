// fast-check with our seed. By itself, it draws a new seed for each property.
// Always await `fc.assert`, also for a synchronous property. Otherwise the test ends before the property has run.

import * as fc from "fast-check";
import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });

/**
 * Any code point but a surrogate, as the `unit` of a string. fast-check's own unit "binary" draws the same, but first
 * builds a table of all of them, which takes over a second.
 */
export const anyCharacter = fc
  .oneof(fc.integer({ min: 0, max: 0xd7ff }), fc.integer({ min: 0xe000, max: 0x10ffff }))
  .map((codePoint) => String.fromCodePoint(codePoint));

export { fc };
