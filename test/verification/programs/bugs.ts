/** Plants a deliberate bug in the client of each process of a program. */
import type { Client } from '../../../client/index.ts';
import { testCluster, type TestProcess } from '../../../testing/index.ts';
import { correct } from './fixture.ts';
import type { Product } from './product.ts';

export type Bug = (client: Client, process: TestProcess) => unknown;

export function productWith(bug: Bug): Product {
  return {
    ...correct,
    async testCluster(options) {
      const cluster = await testCluster(options);
      const spawn = cluster.spawn.bind(cluster);
      cluster.spawn = (name, main) =>
        spawn(name, (client, process) => {
          bug(client, process);
          return main(client, process);
        });
      return cluster;
    },
  };
}

export function patch<Method>(target: object, name: string, wrap: (original: Method) => Method): object {
  return Object.assign(target, { [name]: wrap(Reflect.get(target, name).bind(target)) });
}
