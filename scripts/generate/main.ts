// The last step of `npm run generate`: writes the files that follow from the schemas and the algorithms.

import { writeFileSync } from "node:fs";
import { generatedFiles, ROOT } from "./generated-files.ts";

for (const [path, content] of Object.entries(await generatedFiles())) {
  writeFileSync(new URL(path, ROOT), content);
  console.log(`wrote ${path}`);
}
