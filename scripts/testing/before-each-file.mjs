// Runs in the process of each test file, before the file is loaded.

import "./exit-on-crash.mjs";
import "./resolve-sources.mjs";

// Otherwise, --test-force-exit cuts off the end of a long report.
process.stdout._handle?.setBlocking?.(true);
