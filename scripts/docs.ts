/** Writes the generated pages of docs/reference. Tests fail if a page is out of date. */
import { readFileSync, writeFileSync } from 'node:fs';
import { withReference } from './command-reference.ts';
import { errorReference } from './error-reference.ts';
import { etcdFlagReference } from './etcd-flag-reference.ts';
import { flagReference } from './flag-reference.ts';

const page = (name: string): URL => new URL(`../docs/reference/${name}.md`, import.meta.url);

writeFileSync(page('errors'), errorReference());
writeFileSync(page('server-flags'), flagReference());
writeFileSync(page('etcd-flags'), etcdFlagReference());
writeFileSync(page('quoratectl'), withReference(readFileSync(page('quoratectl'), 'utf8')));
