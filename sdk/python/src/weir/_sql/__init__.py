"""The SQL fence of docs/reference/sql-fence.md, for any DB-API connection."""
