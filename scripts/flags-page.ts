/** npm run docs:flags: regenerates the reference page of the server's flags. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { flagReference } from './flag-reference.js';

await writeFile(join(import.meta.dirname, '../docs/reference/server-flags.md'), flagReference());
