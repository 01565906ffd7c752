/** The members that `quorate import-etcd` takes from its source. */
import { expect, it } from 'vitest';
import { chooseMembers } from '../../../server/backup/import-members.ts';

const member = (name: string, port: number) => ({ name, peerUrls: [`http://127.0.0.1:${port}`] });
const source = [member('default', 2380), member('b', 2), member('c', 3), member('', 4)];

it.each([
  [['--name=b'], {}],
  [['--name=b', '--initial-cluster=', '--listen-peer-urls=http://0.0.0.0:2', '--'], {}],
  [['--name=b', '--discovery-srv=example.test'], {}],
  [['--listen-peer-urls=http://127.0.0.1:2'], {}],
  [[], { ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://127.0.0.1:2' }],
])(
  "import-etcd adopts etcd's member list if the settings identify one of its members (flags: %j, variables: %j)",
  (flags, environment) => {
    const { config } = chooseMembers(source, flags, environment);
    expect(config).toMatchObject({ name: 'b', initialAdvertisePeerUrls: [{ port: 2 }] });
    expect(config.initialCluster.map(({ name }) => name).sort()).toEqual(['b', 'c', 'default']);
  },
);

it.each([
  [[]],
  [['--name=other']],
  [['--name=b', '--initial-advertise-peer-urls=http://127.0.0.2:2']],
  [['--name=b', '--listen-peer-urls=http://127.0.0.1:9']],
])(
  'import-etcd creates a single-member cluster and warns if the flags %j match no member of the etcd cluster',
  (flags) => {
    const { config, notes } = chooseMembers(source, flags, {});
    expect(config.initialCluster).toHaveLength(1);
    expect(notes[0]).toMatch(/^warning: .*b=http:\/\/127.0.0.1:2,.*single member/);
  },
);

it("import-etcd prefers an explicit --initial-cluster to etcd's member list, and warns if it omits etcd members", () => {
  const { config, notes } = chooseMembers(source, ['--name=b'], { ETCD_INITIAL_CLUSTER: 'b=http://127.0.0.1:2380' });
  expect(config.initialCluster).toHaveLength(1);
  expect(notes[0]).toContain('omits members of the source');
});

it("import-etcd derives the members from --peer-service (a headless Service), if set, instead of etcd's member list", () => {
  const { config } = chooseMembers([member('q-0', 1), member('q-1', 2)], ['--name=q-0', '--peer-service=q'], {});
  expect(config.initialCluster).toHaveLength(3);
});

it.each([member('c', 5), member('with,comma', 5)])(
  'import-etcd requires --initial-cluster if an etcd member has a duplicate or invalid name ($name)',
  (other) => {
    expect(() => chooseMembers([...source, other], ['--name=b'], {})).toThrow('pass --initial-cluster');
  },
);
