/**
 * Options that a member refuses with advice. An operator who has chosen an engine must learn of the conversion before it
 * happens, because it rules out a simple downgrade.
 */
export const removedOptions: ReadonlyMap<string, string> = new Map([
  [
    'storage-engine',
    'was removed: delete this setting. The next start then converts the data directory, which 0.11.0 cannot open afterward',
  ],
]);
