/** Checks that the heap has room to parse a JSON request, which can take a hundred times the size of its text. */
import type { HeapAccount } from '../lib/heap-account.ts';
import { RequestMemory } from '../lib/request-memory.ts';

/** The heap of an object and of any other value: parsed, without its unknown fields, and as a protobuf message. */
const OBJECT_BYTES = 400;
const VALUE_BYTES = 120;
/** The copies of the text: itself, its parsed strings, and one for a second pass over long integers. */
const COPIES = 3;

/** Throws TOO_MANY_REQUESTS. It reserves nothing, because parsing ends before any other request runs. */
export function assertRoomToParse(json: string, heap: HeapAccount): void {
  const count = (character: string): number => {
    let found = 0;
    for (let at = json.indexOf(character); at >= 0; at = json.indexOf(character, at + 1)) found += 1;
    return found;
  };
  const memory = new RequestMemory(heap);
  memory.admit(json.length * COPIES + count('{') * OBJECT_BYTES + (count(',') + count('[')) * VALUE_BYTES);
  memory.close();
}
