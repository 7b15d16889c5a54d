/** The content types of the two kinds of patches. */
export const PATCH_TYPES = { merge: 'application/merge-patch+json', patch: 'application/json-patch+json' } as const;
