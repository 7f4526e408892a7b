// Templates for Preact. Values become text nodes or properties, never markup. Spaces at a line break are removed.

import htm from "htm";
import { h } from "preact";

/** @type {(strings: TemplateStringsArray, ...values: unknown[]) => import("preact").VNode} */
// @ts-expect-error The declarations of htm describe its CommonJS build.
export const html = htm.bind(h);
