#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# With libpq older than 17, PHP's PDO aborts transactions behind a pooler that tracks prepared statements.
#
# PHP 8.2 with libpq 15 (Debian 12), PgBouncer 1.24.1 with max_prepared_statements. PDO frees a statement by running DEALLOCATE pdo_stmt_...,
# but PgBouncer has renamed it on the server: `prepared statement "pdo_stmt_00000001" does not exist`. Outside a transaction, PDO ignores
# the error. Inside one, the next statement fails with SQLSTATE 25P02. Every $pdo->query() in a transaction frees a statement.
# The workaround is PDO::ATTR_EMULATE_PREPARES => true. With libpq 17, PHP closes statements at the protocol level and is not affected.
#
# Exits with 0 only if the behavior is reproduced.
. "$(dirname "$0")/lib/pool.sh"
. "$here/tools/lib.sh"
install_packages php=php8.2-cli /usr/lib/php/20220829/pdo_pgsql.so=php8.2-pgsql
start_postgresql
start_pgbouncer
cat > "$work/try.php" << 'PHP'
<?php
foreach ([false, true] as $emulate) {
    $pdo = new PDO("pgsql:host=127.0.0.1;port=$argv[1];dbname=postgres;user=postgres", null, null,
        [PDO::ATTR_ERRMODE => PDO::ERRMODE_EXCEPTION, PDO::ATTR_EMULATE_PREPARES => $emulate]);
    $pdo->beginTransaction();
    try {
        $pdo->query('SELECT 1')->fetchColumn();
        $pdo->query('SELECT 2')->fetchColumn();
        echo 'emulated ', var_export($emulate, true), ": works\n";
    } catch (PDOException $error) {
        echo 'emulated ', var_export($emulate, true), ': ', $error->getCode(), "\n";
    }
}
PHP
php --version | head -1
php "$work/try.php" $pool | tee "$work/told"
[[ $(< "$work/told") == $'emulated false: 25P02\nemulated true: works' ]]
