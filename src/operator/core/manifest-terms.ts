/** Agents name the settings of a host installation, so this replaces those names by fields of the manifest. */
export function inManifestTerms(text: string): string {
  return (
    text
      .replaceAll('WALG_S3_PREFIX', 'a spec.backup.path that ends in /{major}')
      .replaceAll(/\bbackup\.stanza( and archive_command)?/g, 'spec.backup.path')
      .replaceAll('backup.take_over', 'spec.backup.takeOver')
      // The image writes that file from the manifest at each start.
      .replaceAll(/\/run\/postgres\.yml(:\d+)?: /g, '')
      .replaceAll(/(?<![\w./])(bootstrap\.dcs\.)?postgresql\.parameters\b/g, 'spec.postgresql.parameters')
      .replaceAll(/(?<![\w./])(bootstrap\.dcs\.)?postgresql\.pg_hba\b/g, 'spec.patroni.pg_hba')
      .replaceAll(/(?<![\w./])postgresql\.pg_ident\b/g, 'spec.patroni.dynamicConfig.postgresql.pg_ident')
      .replaceAll(/(?<![\w./])bootstrap\.initdb\b/g, 'spec.patroni.initdb')
  )
}
