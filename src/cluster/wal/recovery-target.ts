/** What a user may give for `recovery_target_lsn`. */
export const LSN_FORM = {
  form: /^[0-9A-Fa-f]{1,5}\/[0-9A-Fa-f]{1,8}$/,
  expected: 'an LSN such as 16/B374D848',
} as const

/** What a user may give for `recovery_target_name`. The form is narrow, because pgBackRest writes the name into a file without escaping it. */
export const RESTORE_POINT_FORM = {
  form: /^\w[\w .:+-]{0,62}$/,
  expected: 'the name of a restore point: at most 63 letters, digits, blanks and . _ : + -',
} as const
