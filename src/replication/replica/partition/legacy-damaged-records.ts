/**
 * Release 0.1.0 appended the dots that it could not restore to a container's record. Such a record counts as damaged,
 * but its siblings must not be lost. This file can go once data folders of 0.1.0 need not be opened.
 */

import { ByteReader, tryDecode } from '../../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER, readContainer } from '../../../core/causality/container.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Store } from '../../../platform/contracts/ports.ts';

/** Reads the container at the start of a damaged record. Empty if that is unreadable too. */
export function salvageContainer(store: Pick<Store, 'read'>, partition: Partition, key: ObjectKey): Container {
  const bytes = tryStore(() => store.read(partition, key));
  return (bytes && tryDecode(() => readContainer(new ByteReader(bytes)))) ?? EMPTY_CONTAINER;
}
