/** Applies a patch to the text of a JSON value: all of it, or nothing. */

import { isEqual } from './json-equality.ts';
import { type Container, integerIn, type JsonNode, Span, setMember, spanOf, split, textOf } from './json-nodes.ts';
import { isPrefix, type Patch, type PatchOperation, type Path, parsePatch, READ_BYTES_MAX } from './patch.ts';

/** Why an operation cannot be applied to this value. The reason quotes nothing of the value, so it is short. */
export interface FailedOperation {
  readonly operation: number;
  readonly reason: string;
}

/** Only a patch that another node has sent can be one. */
class InvalidPatch extends Error {}

/** Returns the new text. Neither argument is changed, and nothing is thrown. */
export function applyPatch(patch: Patch, value: Span): string | FailedOperation {
  let parsed: Span | PatchOperation[];
  try {
    parsed = parsePatch(patch.format, patch.text, (field, reason) => new InvalidPatch(`${field} ${reason}`.trim()));
  } catch (error) {
    if (!(error instanceof InvalidPatch)) throw error;
    return { operation: 0, reason: `the patch is invalid: ${error.message}` };
  }
  if (parsed instanceof Span) return textOf(merged(value, parsed));
  const document = new PatchedDocument(value);
  for (const [operation, one] of parsed.entries()) {
    const reason = document.apply(one);
    if (reason !== undefined) return { operation, reason };
  }
  return textOf(document.root);
}

/** RFC 7396, section 2. It recurses only as deep as the patch is. */
function merged(target: JsonNode | undefined, patch: JsonNode): JsonNode {
  const changes = patch instanceof Span && patch.type === 'object' ? split(patch) : undefined;
  if (!(changes instanceof Map)) return patch;
  const container = target && split(target);
  const members = container instanceof Map ? container : new Map();
  for (const [name, { value }] of changes) {
    if (value instanceof Span && value.text === 'null') members.delete(name);
    else setMember(members, name, merged(members.get(name)?.value, value));
  }
  return members;
}

const NO_PATH = 'the path does not exist';
const NO_SOURCE = 'the path in from does not exist';

/** Each method returns the reason why it has failed, or undefined. */
class PatchedDocument {
  private readBytes = 0;

  constructor(public root: JsonNode) {}

  apply(operation: PatchOperation): string | undefined {
    const { path } = operation;
    switch (operation.op) {
      case 'add':
        return this.put(path, operation.value, 'insert');
      case 'replace':
        return this.put(path, operation.value, 'replace');
      case 'remove':
        return this.remove(path) === undefined ? NO_PATH : undefined;
      case 'move':
        return this.move(operation.from, path);
      case 'copy':
        return this.copy(operation.from, path);
      case 'test':
        return this.test(path, operation.value);
      case 'increment':
        return this.increment(operation);
    }
  }

  private move(from: Path, to: Path): string | undefined {
    if (isPrefix(from, to)) return this.find(from) === undefined ? NO_SOURCE : undefined;
    const value = this.remove(from);
    return value === undefined ? NO_SOURCE : this.put(to, value, 'insert');
  }

  private copy(from: Path, to: Path): string | undefined {
    const value = this.find(from);
    if (value === undefined) return NO_SOURCE;
    const text = textOf(value);
    return this.charge(text) ?? this.put(to, spanOf(text), 'insert');
  }

  private test(path: Path, expected: JsonNode): string | undefined {
    const found = this.find(path);
    if (found === undefined) return NO_PATH;
    return this.charge(textOf(found)) ?? (isEqual(found, expected) ? undefined : 'the path has another value');
  }

  /** Without the limit, 22 copies could turn 9 bytes into 16 MB, and 100 tests could take seconds. */
  private charge(text: string): string | undefined {
    this.readBytes += Buffer.byteLength(text);
    return this.readBytes > READ_BYTES_MAX ? `the patch would copy or test over ${READ_BYTES_MAX} bytes` : undefined;
  }

  private increment({ path, by, min, max }: PatchOperation & { readonly op: 'increment' }): string | undefined {
    const found = this.find(path);
    if (found === undefined) return NO_PATH;
    const count = integerIn(found);
    if (count === undefined) return 'the path holds no safe integer in plain digits';
    if (count + by < min) return `the number would be below ${min}`;
    if (count + by > max) return `the number would be above ${max}`;
    return this.put(path, spanOf(String(count + by)), 'replace');
  }

  private put(path: Path, value: JsonNode, mode: 'insert' | 'replace'): string | undefined {
    const name = path.at(-1);
    if (name === undefined) {
      this.root = value;
      return undefined;
    }
    const parent = this.parentOf(path);
    if (parent === undefined) return NO_PATH;
    if (mode === 'replace' && childOf(parent, name) === undefined) return NO_PATH;
    if (mode === 'replace' || parent instanceof Map) {
      setChild(parent, name, value);
      return undefined;
    }
    const index = name === '-' ? parent.length : indexIn(name);
    if (index > parent.length) return NO_PATH;
    parent.splice(index, 0, value);
    return undefined;
  }

  /** Returns what was removed. */
  private remove(path: Path): JsonNode | undefined {
    const [parent, name = ''] = [this.parentOf(path), path.at(-1)];
    const value = parent && childOf(parent, name);
    if (parent instanceof Map) parent.delete(name);
    else parent?.splice(indexIn(name), 1);
    return value;
  }

  private find(path: Path): JsonNode | undefined {
    const name = path.at(-1);
    if (name === undefined) return this.root;
    const parent = this.parentOf(path);
    return parent && childOf(parent, name);
  }

  /** Splits the containers on the way, and leaves them in the document. */
  private parentOf(path: Path): Container | undefined {
    let parent = split(this.root);
    this.root = parent ?? this.root;
    for (const name of path.slice(0, -1)) {
      const child = parent && childOf(parent, name);
      const container = child && split(child);
      if (parent === undefined || container === undefined) return undefined;
      setChild(parent, name, container);
      parent = container;
    }
    return parent;
  }
}

/** Infinite if the segment is no index. */
const indexIn = (segment: string): number =>
  /^(?:0|[1-9]\d*)$/.test(segment) ? Number(segment) : Number.POSITIVE_INFINITY;

const childOf = (parent: Container, name: string): JsonNode | undefined =>
  parent instanceof Map ? parent.get(name)?.value : parent[indexIn(name)];

function setChild(parent: Container, name: string, value: JsonNode): void {
  if (parent instanceof Map) setMember(parent, name, value);
  else parent[indexIn(name)] = value;
}
