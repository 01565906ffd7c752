/** Maintenance.Downgrade reports whether, and by which steps, the cluster can return to the previous release. */
import {
  DowngradeRequest_DowngradeAction as Action,
  MaintenanceDefinition,
} from '../../../../proto/gen/etcd/maintenance.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { refuseDowngrade } from '../../../../server/rpc/admin/downgrade.ts';
import { callOn } from '../call-on.ts';
import { TestServer } from '../test-server.ts';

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

it.each(['0.11', 'v0.11.0', '0.11.0+e4738db3'])(
  'Maintenance.Downgrade rejects the previous release (%s), and names the steps that the feature level allows',
  async (version) => {
    useLevel(10);
    for (const action of [Action.VALIDATE, Action.ENABLE]) {
      expect(await downgrade(version, action)).toBe('etcdserver: invalid downgrade target version');
      expect(() => refuseDowngrade({ action, version }, 10)).toThrow(
        /cannot open the data directories of this release: replace the members one at a time .* or restore a backup/,
      );
      expect(() => refuseDowngrade({ action, version }, 11)).toThrow('supports only up to level 10');
    }
  },
);

it('Maintenance.Downgrade names the previous release when it rejects an earlier one', () => {
  expect(() => refuseDowngrade({ action: Action.VALIDATE, version: '0.10' }, 0)).toThrow(
    '0.10 is not the previous release of Quorate, 0.11.0+e4738db3',
  );
});

it.each([
  ['0.11.0+1df4142c', Action.VALIDATE, 'etcdserver: invalid downgrade target version'],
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
