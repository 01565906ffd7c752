/** The ways in which clients reach the cluster. */
import { balanceOver, SERVICE_ADDRESS } from './network.ts';
import { startHaproxy, startNginx } from './proxies.ts';
import type { Route, RouteName } from './selection.ts';
import { CLIENT_PORT, type Testbed } from './testbed.ts';

export async function openRoute(name: RouteName, testbed: Testbed): Promise<Route> {
  const { addresses } = testbed;
  switch (name) {
    case 'list':
      return {
        endpoints: () => addresses.map((address) => `${address}:${CLIENT_PORT}`),
        pin: async (first) => void addresses.sort((a, b) => Number(b === first) - Number(a === first)),
      };
    case 'address':
      await balanceOver(addresses);
      return {
        endpoints: () => [`${SERVICE_ADDRESS}:${CLIENT_PORT}`],
        pin: (address) => balanceOver(address === undefined ? addresses : [address]),
      };
    case 'haproxy':
      return startHaproxy(testbed, 'http');
    case 'haproxy-tcp':
      return startHaproxy(testbed, 'tcp');
    case 'nginx':
      return startNginx(testbed);
  }
}
