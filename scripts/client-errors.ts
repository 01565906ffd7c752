/** Writes docs/reference/errors.md (`npm run docs:errors`). A test fails if the page is out of date. */
import { writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { errorReference } from './error-reference.js';

await writeFile(resolve(import.meta.dirname, '../docs/reference/errors.md'), errorReference());
