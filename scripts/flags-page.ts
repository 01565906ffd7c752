/** npm run docs:flags: regenerates the reference pages of the server's flags and of etcd's. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { etcdFlagReference } from './etcd-flag-reference.js';
import { flagReference } from './flag-reference.js';

await writeFile(join(import.meta.dirname, '../docs/reference/server-flags.md'), flagReference());
await writeFile(join(import.meta.dirname, '../docs/reference/etcd-flags.md'), etcdFlagReference());
