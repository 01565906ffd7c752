/** `npm run docs:commands`: updates the generated section of docs/reference/quoratectl.md. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { withReference } from './command-reference.js';

const page = join(import.meta.dirname, '../docs/reference/quoratectl.md');
await writeFile(page, withReference(await readFile(page, 'utf8')));
