// Extends the timeouts of a process that a test starts. See inheritTimeouts().

import { extendTimeouts } from "./timeouts.ts";

extendTimeouts();
