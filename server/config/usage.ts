/** Builds `quorate --help` from the option table. `scripts/docs.ts` builds the reference page from the same rows. */
import * as z from 'zod';
import { optionTopics } from './config-options.ts';
import { environmentName } from './config-sources.ts';

export interface FlagHelp {
  readonly name: string;
  /** Undefined if the flag has no environment variable. */
  readonly variable: string | undefined;
  /** Empty if the flag has no default. */
  readonly defaultValue: string;
  readonly description: string;
}

const COLUMNS = 120;
const DESCRIPTION_COLUMN = 33;

const generalFlags: readonly FlagHelp[] = [
  {
    name: 'config-file',
    variable: environmentName('config-file'),
    defaultValue: '',
    description: 'YAML or JSON config file. Its keys are the flag names without the leading dashes',
  },
  { name: 'version', variable: undefined, defaultValue: '', description: 'Print the version and exit' },
  { name: 'help', variable: undefined, defaultValue: '', description: 'Print the help text and exit' },
];

export function flagsByTopic(): readonly (readonly [topic: string, flags: readonly FlagHelp[]])[] {
  const helpOf = ([name, type]: readonly [string, z.ZodType]): FlagHelp => ({
    name,
    variable: environmentName(name),
    defaultValue: type instanceof z.ZodPrefault ? String(type.def.defaultValue) : '',
    description: type.description ?? '',
  });
  const topics = Object.entries(optionTopics);
  return [
    ['General', generalFlags],
    ...topics.map(([topic, types]) => [topic, Object.entries(types).map(helpOf)] as const),
  ];
}

export function usage(): string {
  return [
    'Usage: quorate [flags]',
    '',
    'Runs one member of a Quorate cluster. To restore a member from a backup, see `quorate restore --help`.',
    'To migrate from etcd, see `quorate import-etcd --help`. For a local development cluster, see `quorate dev --help`.',
    ...flagsByTopic().flatMap(([topic, flags]) => ['', `${topic}:`, ...flags.map(flagLines)]),
    '',
    `Each setting also has an environment variable, such as ${environmentName('data-dir')} for --data-dir.`,
    'Flags override environment variables, which override the config file. Lists are comma-separated.',
    "etcd's ETCD_* variables and ETCD_CONFIG_FILE apply to the settings that none of those define.",
    'The thread pool for disk I/O, DNS and crypto has 16 threads. Set UV_THREADPOOL_SIZE to change that.',
    '',
  ].join('\n');
}

/** Formats one flag, with its description wrapped at spaces. */
function flagLines({ name, defaultValue, description }: FlagHelp): string {
  const words = description.split(' ');
  if (defaultValue !== '' && defaultValue !== 'false') words.push(`(default: ${defaultValue})`);
  const lines: string[] = [];
  let line = `  --${name}`.padEnd(DESCRIPTION_COLUMN - 1);
  for (const word of words) {
    if (line.length + 1 + word.length > COLUMNS) {
      lines.push(line);
      line = ' '.repeat(DESCRIPTION_COLUMN - 1);
    }
    line += ` ${word}`;
  }
  return [...lines, line].join('\n');
}
