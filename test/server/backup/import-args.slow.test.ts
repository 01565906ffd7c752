/** The flags of `quorate import-etcd` that select a running etcd. */
import { expect, it } from 'vitest';
import { parseImportArgs } from '../../../server/backup/import-args.ts';

it('import-etcd ignores ETCDCTL_ENDPOINTS when a file is given', () => {
  const environment = { ETCDCTL_ENDPOINTS: 'a:1' };
  expect(parseImportArgs([], environment).source?.endpoints).toMatchObject([{ url: 'http://a:1' }]);
  expect(parseImportArgs(['etcd.db'], environment).source).toBeUndefined();
});

it('import-etcd connects to the default endpoint if only ETCDCTL_USER is set, and rejects ETCDCTL_DISCOVERY_SRV', () => {
  expect(parseImportArgs([], { ETCDCTL_USER: 'u:p' }).source?.endpoints).toMatchObject([{ port: 2379 }]);
  expect(() => parseImportArgs([], { ETCDCTL_DISCOVERY_SRV: 'example.test' })).toThrow('is not supported');
});
