/** While a starting member waits for its peers, no engine is open, so no lock keeps a restore out of its directory. */
import { FatalError } from '../host/exit-codes.ts';
import type { IdentityFile } from '../storage/data-dir/identity.ts';

/** Returns a view of `file` whose reads and writes reject with FatalError once another process has changed the file. */
export async function guardIdentity(file: IdentityFile): Promise<IdentityFile> {
  let expected = await file.read();
  const read = async (): Promise<string | undefined> => {
    if ((await file.read()) === expected) return expected;
    throw new FatalError('dataDirLocked', 'another process changed the data directory while this member was waiting');
  };
  const write = async (text: string): Promise<void> => {
    await read();
    await file.write(text);
    expected = text;
  };
  return { read, write };
}
