/** The `context` commands, which manage named sets of connection settings. */
import { resolve } from 'node:path';
import { Failure, usageError } from '../core/failure.ts';
import {
  type Context,
  checkContextName,
  contextFields,
  contextsFile,
  maskedContext,
  maskSecrets,
  readContexts,
  writeContexts,
} from '../settings/contexts.ts';
import { flagOf } from '../settings/settings.ts';
import { suggest } from '../output/suggestion.ts';
import { oneLine } from '../../common/control-characters.ts';
import { doneView, listView } from '../output/view.ts';
import type { Command } from './command.ts';

export const ls: Command = async ({ host, output }) => {
  const { current, byName } = await readContexts(contextsFile(host.environment));
  if (current !== undefined && !byName.has(current))
    output.note(`the current context ${JSON.stringify(current)} does not exist: run \`quoratectl context use NAME\``);
  const rows = [...byName].map(([name, context]) => ({ name, isCurrent: name === current, ...maskedContext(context) }));
  return listView({
    rows,
    columns: [
      { title: 'NAME', of: ({ name }) => name },
      { title: 'CURRENT', of: ({ isCurrent }) => (isCurrent ? 'yes' : '') },
      { title: 'ENDPOINTS', of: ({ endpoints }) => endpoints },
      { title: 'USER', of: ({ user }) => user },
    ],
    raw: ({ name }) => name,
    none: 'no contexts: `quoratectl context set NAME --endpoints ...` creates one',
  });
};

/** Shows the effective settings and the source of each. */
export const show: Command = async ({ settings }) => {
  const rows = [...settings].map(([name, { value, from }]) => ({ name, value: maskSecrets(name, value), from }));
  return listView({
    rows,
    columns: [
      { title: 'SETTING', of: ({ name }) => name },
      { title: 'VALUE', of: ({ value }) => value },
      { title: 'FROM', of: ({ from }) => from },
    ],
    raw: ({ name, value }) => `${name}=${value}`,
    document: () => Object.fromEntries(rows.map(({ name, value, from }) => [name, { value, from }])),
  });
};

export const use: Command = async ({ args, host }) => {
  const [name = ''] = args;
  const file = contextsFile(host.environment);
  const contexts = await readContexts(file);
  if (!contexts.byName.has(name)) {
    const hint = `${suggest('context set', [name], { endpoints: '...' })} creates it`;
    throw new Failure('notFound', `there is no context ${JSON.stringify(name)}`, { hint });
  }
  await writeContexts(file, { ...contexts, current: name });
  return doneView(`${name} is the current context`, { current: name });
};

/** Stores the given flags in a context. Omitted settings are kept, and an empty value removes a setting. */
export const set: Command = async ({ args, opts, host }) => {
  const [name = ''] = args;
  checkContextName(name);
  const file = contextsFile(host.environment);
  const contexts = await readContexts(file);
  opts.duration('timeout');
  const fields = new Map(Object.entries(contexts.byName.get(name) ?? {}));
  for (const field of contextFields) {
    const value = opts.text(flagOf[field]);
    if (value !== undefined && maskSecrets(field, value) !== value) {
      throw usageError(
        'a context holds no password',
        'store it in a file that only you can read, and use --password-file',
      );
    }
    if (value === '') fields.delete(field);
    else if (value !== undefined) fields.set(field, field.endsWith('File') ? resolve(value) : value);
  }
  const context: Context = Object.fromEntries(fields);
  const byName = new Map([...contexts.byName, [name, context]]);
  const current = contexts.current ?? name;
  await writeContexts(file, { current, byName });
  const isCurrent =
    current === name ? 'is the current context' : `is set; ${suggest('context use', [name])} makes it the current one`;
  return doneView(oneLine(`${name} ${isCurrent}`), { name, isCurrent: current === name, ...maskedContext(context) });
};

export const remove: Command = async ({ args, host }) => {
  const [name = ''] = args;
  const file = contextsFile(host.environment);
  const { current, byName } = await readContexts(file);
  if (!byName.has(name)) throw new Failure('notFound', `there is no context ${JSON.stringify(name)}`);
  const others = new Map([...byName].filter(([other]) => other !== name));
  await writeContexts(file, { current: current === name ? undefined : current, byName: others });
  return doneView(oneLine(`removed context ${name}`), { name });
};
