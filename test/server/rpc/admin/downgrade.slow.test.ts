/** Maintenance.Downgrade checks whether members of an older release can join the cluster. */
import { DowngradeRequest_DowngradeAction as Action, MaintenanceDefinition } from '@quorate/proto/etcd/maintenance.js';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkDowngrade } from '../../../../server/rpc/admin/downgrade.js';
import { callOn } from '../call-on.js';
import { TestServer } from '../test-server.js';

let fixture: TestServer;
beforeAll(async () => {
  fixture = await TestServer.open();
});
afterAll(() => fixture.close());

const downgrade = (version: string, action: Action = Action.VALIDATE): Promise<string> =>
  callOn(fixture.client, MaintenanceDefinition, MaintenanceDefinition.methods.downgrade, { action, version }).then(
    (response) => response.version,
    (error: { details: string }) => error.details,
  );

function useLevel(featureLevel: number): void {
  fixture.member.onStatus = { ...fixture.member.onStatus, featureLevel };
}

it.each([
  ['0.1', 0],
  ['0.1.0', 0],
  ['0.1.0+ab26b6b', 0],
  ['0.1.0+febb792a', 4],
  ['0.2', 5],
  ['v0.2.0', 5],
  ['0.3', 6],
  ['0.4', 7],
  ['0.5', 7],
  ['0.6', 7],
  ['0.7', 8],
  ['0.8', 8],
  ['0.9', 8],
])(
  'Maintenance.Downgrade rejects a release that cannot read the data format (%s reads up to version %i)',
  async (release, level) => {
    useLevel(level);
    expect([await downgrade(release), await downgrade(release, Action.ENABLE)]).toEqual(['3.6.0', '3.6.0']);
    useLevel(level + 1);
    expect(await downgrade(release)).toBe('etcdserver: invalid downgrade target version');
  },
);

it('Maintenance.Downgrade lists the possible targets when it rejects an ambiguous version', () => {
  expect(() => checkDowngrade({ action: Action.VALIDATE, version: '0.1' }, 4)).toThrow(
    'possible targets: 0.1.0+febb792a, 0.2.0+66fa5c96',
  );
});

it.each([
  ['0.2.0+febb792a', Action.VALIDATE, 'etcdserver: invalid downgrade target version'],
  ['3.4.0', Action.VALIDATE, 'etcdserver: invalid downgrade target version'],
  ['', Action.VALIDATE, 'etcdserver: wrong downgrade target version format'],
  ['0.1-rc', Action.ENABLE, 'etcdserver: wrong downgrade target version format'],
  ['', Action.CANCEL, 'etcdserver: no inflight downgrade job'],
])(
  "Maintenance.Downgrade rejects an invalid request with etcd's error message (version %j, action %i)",
  async (version, action, text) => {
    useLevel(0);
    expect(await downgrade(version, action)).toBe(text);
  },
);
