/** Maintenance.Downgrade checks whether members of the previous release can join the cluster. */
import {
  DowngradeRequest_DowngradeAction as Action,
  MaintenanceDefinition,
} from '../../../../proto/gen/etcd/maintenance.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { checkDowngrade } from '../../../../server/rpc/admin/downgrade.ts';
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
  'Maintenance.Downgrade accepts the previous release (%s) unless the cluster uses a later feature level',
  async (release) => {
    useLevel(10);
    expect([await downgrade(release), await downgrade(release, Action.ENABLE)]).toEqual(['3.6.0', '3.6.0']);
    useLevel(11);
    expect(await downgrade(release)).toBe('etcdserver: invalid downgrade target version');
  },
);

it('Maintenance.Downgrade names the previous release when it rejects an earlier one', () => {
  expect(() => checkDowngrade({ action: Action.VALIDATE, version: '0.10' }, 0)).toThrow(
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
