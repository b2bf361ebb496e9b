/** The name of each table of `matriarchctl drill` is this prefix, followed by letters and digits. */
export const DRILL_TABLE_PREFIX = 'matriarch_drill_'
