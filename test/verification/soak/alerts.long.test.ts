import { expect, it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { MetricHistory } from './alerts.ts';

it.runIf(requirePeer('promtool')).each([
  ['election', []],
  ['mutex', ['QuorateLockAwaitedLong']],
])('the soak test reports the alerts for a past wait of 15 minutes of the kind %s', async (kind, alerts) => {
  const history = new MetricHistory();
  for (let minute = 0; minute < 20; minute += 1)
    history.add([minute < 15 ? `quorate_grant_oldest_wait_seconds{kind="${kind}"} ${60 * minute}` : '']);
  expect(await history.firedAlerts()).toEqual(alerts);
});
