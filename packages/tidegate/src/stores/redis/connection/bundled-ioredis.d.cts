// The types of bundled-ioredis.cjs.

import type * as Ioredis from "ioredis";

/** Undefined if a bundler has taken the file for an ES module. */
export declare const tryRequire: (() => { ioredis?: typeof Ioredis; error?: unknown }) | undefined;
