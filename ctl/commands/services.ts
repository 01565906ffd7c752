/** `services list`, `services show` and `services drain`. */
import { drainInstance, type ServiceInfo, services } from '../inspect/services.ts';
import { oneLine } from '../../common/control-characters.ts';
import { doneView, listView } from '../output/view.ts';
import type { Command } from './command.ts';
import { listCommand, namedCommand, truncationNote } from './recipes.ts';

export const list: Command = listCommand(
  services,
  ['ready', 'failing', 'draining'].map((wanted) => ({
    title: wanted.toUpperCase(),
    of: ({ instances }: ServiceInfo) => instances.filter(({ state }) => state === wanted).length,
  })),
);

export const show: Command = namedCommand(services, (service) =>
  listView({
    rows: service.instances,
    columns: [
      { title: 'ID', of: ({ id }) => id },
      { title: 'ADDRESS', of: ({ address }) => address },
      { title: 'STATE', of: ({ state }) => state },
      { title: 'LEASE', of: ({ lease }) => lease },
      { title: 'METADATA', of: ({ metadata }) => JSON.stringify(metadata) },
    ],
    raw: ({ id }) => id,
    document: () => service,
    note: truncationNote(service),
  }),
);

export const drain: Command = namedCommand(services, async ({ name }, scope, { args: [, id = ''] }) => {
  const changed = await drainInstance(scope, name, id);
  const text = `the instance ${id} of ${name} is ${changed ? 'now' : 'already'} draining`;
  return doneView(oneLine(text), { service: name, id, changed });
});
