// `npm run lint`: checks the types, the format, the imports and the exports of all files.

import { ensurePackages } from "./setup/packages.mjs";
import { checkAll } from "./testing/checks.mjs";

ensurePackages();
process.exit((await checkAll()) ? 0 : 1);
