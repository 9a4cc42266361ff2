// Loaded before each test file (`node --import`), so that only the first process strips the types of a source.
import { enableCompileCache } from 'node:module';

enableCompileCache();
