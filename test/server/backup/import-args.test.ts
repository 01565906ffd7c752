/** The flags of `quorate import-etcd` that select a running etcd. */
import { expect, it } from 'vitest';
import { parseImportArgs } from '../../../server/backup/import-args.js';

it.each(['unix:///run/etcd.sock', 'unixs://localhost:2379'])('the error for %s recommends a snapshot file', (url) => {
  expect(() => parseImportArgs(['--endpoints', url], {})).toThrow(/etcdctl snapshot save.*import the file/);
});
