import js from '@eslint/js';
import globals from 'globals';

export default [{ ...js.configs.recommended, files: ['management/admin/console/*.js'], languageOptions: { globals: globals.browser } }];
