// fast-check with our seed. By itself, it draws a new seed for each property.

import fc from "fast-check";
import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });

export { fc };
