/** Where the recipes keep their keys: `NAMESPACE`, a directory, `NAME/`, and the rest. Clients write them, and members index them. */

export interface KeyLayout {
  /** The recipe's directory with its slash, such as `cron/`. */
  readonly directory: string;
  /** A regular expression for the part of a key after `NAME/`. */
  readonly keys: string;
}

/** Every schedule has at least one of these keys. */
export const SCHEDULE_LAYOUT: KeyLayout = { directory: 'cron/', keys: 'spec|last' };
export const QUEUE_LAYOUT: KeyLayout = {
  directory: 'queue/',
  keys: 'depth|limit|(?:ready|delayed|active|dead|ids|idle|consumers|heads|waiting|aside|holds|schedules)/.+',
};
export const FEED_LAYOUT: KeyLayout = { directory: 'feed/', keys: 'cursor' };
export const PARTITIONS_LAYOUT: KeyLayout = { directory: 'partitions/', keys: '(?:workers|owners|departed)/[^/]+' };
export const WORK_SET_LAYOUT: KeyLayout = {
  directory: 'work-sets/',
  keys: '(?:workers|owners|failures|departed)/[^/]+',
};
export const REGISTRY_LAYOUT: KeyLayout = { directory: 'registry/', keys: '[^/]+' };
/** Applications have feeds that delete all keys under `outbox/`. Members know of an outbox only from the reports of its relay. */
export const OUTBOX_DIRECTORY = 'quorate-outbox/';

export const RECIPE_LAYOUTS: readonly KeyLayout[] = [
  SCHEDULE_LAYOUT,
  QUEUE_LAYOUT,
  FEED_LAYOUT,
  PARTITIONS_LAYOUT,
  WORK_SET_LAYOUT,
  REGISTRY_LAYOUT,
];

/** Matches the keys of a layout. The groups are the prefix of the object's keys, and the namespace. */
export function layoutPattern({ directory, keys }: KeyLayout): RegExp {
  return new RegExp(`^((.*)${directory}[^/]+/)(?:${keys})$`, 's');
}
