// `node trial.ts FILE NAME`: fails unless the application allows a request and denies one.

import { verifyLimiter } from "../verify.ts";
import { readOutcome } from "./applications.ts";

const [file, name] = process.argv.slice(2) as [string, string];
const { check } = await import(file);
await verifyLimiter(name, async (key) => readOutcome(await check(key)));
process.exit();
